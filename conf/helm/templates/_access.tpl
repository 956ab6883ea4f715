{{/* Who gets in without an account. A helper that answers a question prints nothing for "no". */}}

{{/*
A pod may have an address of any range, and it tells nothing of the pod's namespace. So the servers take every address,
and the NetworkPolicy decides. With accounts this applies only to the metrics port, which no external Service has.
*/}}
{{- define "raftmq.trustedNetworks" -}}
0.0.0.0/0,::/0
{{- end }}

{{/* Whether any server takes requests without an account. The config values can switch accounts on in steps. */}}
{{- define "raftmq.isOpen" -}}
{{- range list .Values.broker .Values.nameServer -}}
{{- $isOn := dig "authenticationEnabled" (not (empty $.Values.accounts.secretName)) (.config | default dict) -}}
{{- if ne ($isOn | toString | lower) "true" }}yes{{ end -}}
{{- end -}}
{{- end }}

{{/*
Whether the values have the defaults of the chart 0.1.2, from --reuse-values or from a copy of its values.yaml. They
have `enabled: false`, which then is not the operator's choice. Only they come with both lists.
*/}}
{{- define "raftmq.hasFormerDefaults" -}}
{{- $policy := .Values.networkPolicy -}}
{{- if and (eq (toString $policy.enabled) "false") (kindIs "slice" $policy.clients) (kindIs "slice" $policy.monitoring) }}yes{{ end -}}
{{- end }}

{{- define "raftmq.hasPolicy" -}}
{{- $enabled := toString .Values.networkPolicy.enabled -}}
{{- $isOff := or (eq $enabled "off") (and (eq $enabled "false") (not (include "raftmq.hasFormerDefaults" .))) -}}
{{- if or (eq $enabled "true") (and (include "raftmq.isOpen" .) (not $isOff)) }}yes{{ end -}}
{{- end }}

{{/* Whether the policy would shut clients out that a release of the chart 0.1.2 has served. */}}
{{- define "raftmq.needsClients" -}}
{{- if and (include "raftmq.isOpen" .) (include "raftmq.hasPolicy" .) (not .Values.networkPolicy.clients) }}yes{{ end -}}
{{- end }}

{{- define "raftmq.askForClients" -}}
This release has no accounts, so the upgrade would close it to all pods outside its namespace. Nothing was changed. List
its clients in networkPolicy.clients, as in
  --set-json 'networkPolicy.clients=[{"namespaceSelector":{"matchLabels":{"kubernetes.io/metadata.name":"NAMESPACE"}}}]'
and its monitoring in networkPolicy.monitoring. If all clients are in its namespace, list that one. To let every pod do
everything, add --set networkPolicy.enabled=off.
{{- end }}
