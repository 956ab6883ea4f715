{{/* Names, labels and addresses. */}}

{{- define "raftmq.name" -}}
{{- $name := ternary .Release.Name (printf "%s-raftmq" .Release.Name) (contains "raftmq" .Release.Name) -}}
{{- $name = .Values.fullnameOverride | default $name -}}
{{- /* The longest name is that of a restore's CronJob, which may have 52 characters. */ -}}
{{- if gt (len $name) 33 }}{{ fail "the name is too long: set fullnameOverride to at most 33 characters" }}{{ end -}}
{{- $name -}}
{{- end }}

{{- define "raftmq.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "raftmq.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "raftmq.labels" -}}
app.kubernetes.io/name: raftmq
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Takes the root, an object's name, and optionally more labels. */}}
{{- define "raftmq.metadata" -}}
{{- $root := index . 0 -}}
metadata:
  name: {{ index . 1 }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels:
    {{- include "raftmq.labels" $root | nindent 4 }}
    {{- range slice . 2 }}{{ with . }}{{ toYaml . | nindent 4 }}{{ end }}{{ end }}
{{- end }}

{{/*
The groups as a JSON list. Each has its broker name, the names of its StatefulSet and its Service, and its ports for
clients. The first group's objects have no suffix, as in the manifest of the releases.
*/}}
{{- define "raftmq.groups" -}}
{{- $name := include "raftmq.name" . -}}
{{- $groups := list -}}
{{- range $number := until (int .Values.groups) -}}
  {{- $letter := printf "%c" (add 97 $number) -}}
  {{- $suffix := ternary "" (printf "-%s" $letter) (eq $number 0) -}}
  {{- $ports := dict "remoting" 10911 "vip" 10909 -}}
  {{- range $protocol, $port := dict "grpc" 8081 "mqtt" 1883 "amqp" 5672 -}}
    {{- if and (eq $number 0) (get $.Values $protocol).enabled }}{{ $_ := set $ports $protocol $port }}{{ end -}}
  {{- end -}}
  {{- $group := dict "name" (printf "broker-%s" $letter) "ports" $ports "isFirst" (eq $number 0) "number" $number -}}
  {{- $_ := set $group "set" (printf "%s-broker%s" $name $suffix) -}}
  {{- $_ := set $group "service" (printf "%s-group%s" $name $suffix) -}}
  {{- $_ := set $group "isStopped" (eq (get $.Values.stopped $group.name | toString) "true") -}}
  {{- $groups = append $groups $group -}}
{{- end -}}
{{- toJson $groups -}}
{{- end }}

{{- define "raftmq.nameServers" -}}
{{- range $number := until (int .Values.nameServer.replicas) -}}
{{ if $number }};{{ end }}{{ include "raftmq.name" $ }}-namesrv-{{ $number }}.{{ include "raftmq.domain" $ }}:9876
{{- end -}}
{{- end }}

{{/* Takes the root and a group. The address in the group's routes. */}}
{{- define "raftmq.groupAddress" -}}
{{- $root := index . 0 }}{{ $group := index . 1 }}{{ $external := $root.Values.external -}}
{{- if not $external.enabled -}}
  {{ $group.service }}.{{ include "raftmq.domain" $root }}:10911
{{- else if and (eq $external.type "NodePort") $external.hosts -}}
  {{ first $external.hosts }}:{{ add $external.nodePorts.remoting $group.number }}
{{- else if lt (int $group.number) (len $external.hosts) -}}
  {{ index $external.hosts (int $group.number) }}:10911
{{- else -}}
  {{ fail (printf "add the host at which clients reach %s to external.hosts" $group.name) }}
{{- end -}}
{{- end }}

{{/* Takes ports by name. The ports of a Service. */}}
{{- define "raftmq.servicePorts" -}}
ports:
  {{- range $name, $port := . }}
  - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}
  {{- end }}
{{- end }}
