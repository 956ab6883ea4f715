{{- /* Takes the root, a name, a selector, and a list of ports, each with its name, number and node port. */}}
{{- define "raftmq.externalService" -}}
{{- $external := (index . 0).Values.external }}
---
apiVersion: v1
kind: Service
{{ include "raftmq.metadata" (list (index . 0) (printf "%s-external" (index . 1))) }}
  {{- with $external.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $external.type }}
  externalTrafficPolicy: {{ $external.externalTrafficPolicy }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- toYaml (index . 2) | nindent 4 }}
  ports:
    {{- range index . 3 }}
    - name: {{ index . 0 }}
      port: {{ index . 1 }}
      targetPort: {{ index . 0 }}
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ index . 2 }}
      {{- end }}
    {{- end }}
{{- end }}

{{- if .Values.external.enabled }}
{{- if not (or .Values.accounts.secretName .Values.external.allowWithoutAccounts) }}
{{- fail "whoever reaches the external ports could do everything: set accounts.secretName, or external.allowWithoutAccounts" }}
{{- end }}
{{- $nodePorts := .Values.external.nodePorts }}
{{- /* Clients need a list, because they move to the next name server when one is silent. */}}
{{- range $number := until (int .Values.nameServer.replicas) }}
{{- $pod := printf "%s-namesrv-%d" (include "raftmq.name" $) $number }}
{{- $ports := list (list "remoting" 9876 (add $nodePorts.namesrv $number)) }}
{{- include "raftmq.externalService" (list $ $pod (dict "statefulset.kubernetes.io/pod-name" $pod) $ports) }}
{{- end }}
{{- range $group := include "raftmq.groups" . | fromJsonArray }}
{{- $ports := list }}
{{- /* The VIP channel's port is two below the remoting port, which the node ports of several groups cannot be. */}}
{{- range $name, $port := ternary (omit $group.ports "vip") $group.ports (eq $.Values.external.type "NodePort") }}
{{- $ports = append $ports (list $name $port (add (get $nodePorts $name) $group.number)) }}
{{- end }}
{{- include "raftmq.externalService" (list $ $group.service (dict "app" $group.set) $ports) }}
{{- end }}
{{- end }}
