{{- /* Takes the root, a list of peers, and ports by name. A rule that admits those peers and this release's pods. */}}
{{- define "raftmq.ingressRule" -}}
- ports: [{{ range $at, $name := keys (index . 2) | sortAlpha }}{{ if $at }}, {{ end }}{port: {{ $name }}}{{ end }}]
  {{- if index . 1 }}
  from:
    - podSelector:
        matchLabels: {{- include "raftmq.labels" (index . 0) | nindent 10 }}
    {{- toYaml (index . 1) | nindent 4 }}
  {{- end }}
{{- end }}

{{- if .Values.networkPolicy.enabled }}
{{- $policy := .Values.networkPolicy }}
{{- $nameServers := printf "%s-namesrv" (include "raftmq.name" .) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "raftmq.metadata" (list . $nameServers) }}
spec:
  podSelector: {matchLabels: {app: {{ $nameServers }}}}
  policyTypes: [Ingress]
  ingress:
    {{- include "raftmq.ingressRule" (list . $policy.clients (dict "remoting" 9876)) | nindent 4 }}
{{- range $group := include "raftmq.groups" . | fromJsonArray }}
{{- if and $group.isFirst $.Values.console.enabled }}{{ $_ := set $group.ports "console" 8443 }}{{ end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "raftmq.metadata" (list $ $group.set) }}
spec:
  podSelector: {matchLabels: {app: {{ $group.set }}}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: raft}]
      from: [{podSelector: {matchLabels: {app: {{ $group.set }}}}}]
    {{- include "raftmq.ingressRule" (list $ $policy.clients $group.ports) | nindent 4 }}
    {{- include "raftmq.ingressRule" (list $ $policy.monitoring (dict "metrics" 5557)) | nindent 4 }}
{{- end }}
{{- end }}
