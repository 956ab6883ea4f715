{{- /*
Takes the root, a list of peers, and ports by name. A rule that admits those peers and this release's pods. Without
accounts it admits the release's whole namespace, and with accounts an empty list admits all. No policy stops a kubelet's
probes.
*/}}
{{- define "raftmq.ingressRule" -}}
{{- $root := index . 0 }}{{ $peers := index . 1 }}{{ $isOpen := include "raftmq.isOpen" $root -}}
{{- /* external.allowWithoutAccounts admits whoever comes, and those clients may arrive from any node's address. */ -}}
{{- $isForAll := and $root.Values.external.enabled (hasKey (index . 2) "remoting") -}}
- ports: [{{ range $at, $name := keys (index . 2) | sortAlpha }}{{ if $at }}, {{ end }}{port: {{ $name }}}{{ end }}]
  {{- if or $peers (and $isOpen (not $isForAll)) }}
  from:
    {{- if $isOpen }}
    - podSelector: {}
    {{- else }}
    - podSelector:
        matchLabels: {{- include "raftmq.labels" $root | nindent 10 }}
    {{- end }}
    {{- with $peers }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- end }}
{{- end }}

{{- $nameServers := printf "%s-namesrv" (include "raftmq.name" .) }}
{{- /* Helm asks the cluster with the operator's rights. Where it cannot, as for Argo CD, the hook makes this check. */}}
{{- if and .Release.IsUpgrade (include "raftmq.needsClients" .) }}
{{- $running := (lookup "v1" "ConfigMap" .Release.Namespace $nameServers).data }}
{{- /* After a failed upgrade the ConfigMap is new, while --reuse-values still brings the former values. */}}
{{- if or (include "raftmq.hasFormerDefaults" .) (and $running (not (hasKey $running "chart-version"))) }}
{{- fail (include "raftmq.askForClients" .) }}
{{- end }}
{{- end }}

{{- if include "raftmq.hasPolicy" . }}
{{- $clients := .Values.networkPolicy.clients }}
{{- $monitoring := .Values.networkPolicy.monitoring }}
{{- if include "raftmq.isOpen" . }}
{{- if and .Values.external.enabled $clients (not (contains "ipBlock" (toJson $clients))) }}
{{- fail "the NetworkPolicy would refuse the clients of the external Services: add their ipBlock to networkPolicy.clients" }}
{{- end }}
{{- if and .Values.serviceMonitor.enabled (not $monitoring) }}
{{- $isPrometheus := dict "key" "app.kubernetes.io/name" "operator" "In" "values" (list "prometheus" "prometheus-agent") }}
{{- $monitoring = list (dict "namespaceSelector" dict "podSelector" (dict "matchExpressions" (list $isPrometheus))) }}
{{- end }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "raftmq.metadata" (list . $nameServers) }}
spec:
  podSelector: {matchLabels: {app: {{ $nameServers }}}}
  policyTypes: [Ingress]
  ingress:
    {{- include "raftmq.ingressRule" (list . $clients (dict "remoting" 9876)) | nindent 4 }}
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
    {{- include "raftmq.ingressRule" (list $ $clients $group.ports) | nindent 4 }}
    {{- include "raftmq.ingressRule" (list $ $monitoring (dict "metrics" 5557)) | nindent 4 }}
{{- end }}
{{- end }}
