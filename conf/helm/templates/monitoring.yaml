{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "raftmq.metadata" (list . (include "raftmq.name" .) .Values.serviceMonitor.labels) }}
spec:
  {{- /* Only the groups' headless Services have this port, so each member is scraped once, ready or not. */}}
  selector:
    matchLabels: {{- include "raftmq.labels" . | nindent 6 }}
  endpoints:
    - {port: metrics, interval: {{ .Values.serviceMonitor.interval }}}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "raftmq.metadata" (list . (include "raftmq.name" .) .Values.prometheusRule.labels) }}
spec:
  {{- .Files.Get "files/alerts.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
