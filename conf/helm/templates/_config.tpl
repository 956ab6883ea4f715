{{/* The config files. */}}

{{/* Takes keys with their values. Lines of a config file. */}}
{{- define "raftmq.properties" -}}
{{- range $key, $value := . }}
{{- /* Helm reads numbers as floats, and would print 1073741824 as 1.073741824e+09. */ -}}
{{- $text := ternary $value (toJson $value) (kindIs "string" $value) }}
{{- if not (kindIs "invalid" $value) }}
{{ $key }}={{ $text | replace "\\" "\\\\" }}
{{- end }}
{{- end }}
{{- end }}

{{/* The keys that brokers and name servers share, as YAML. */}}
{{- define "raftmq.securityKeys" -}}
{{- if .Values.accounts.secretName }}
authenticationEnabled: true
initAuthenticationUserFile: /etc/raftmq-secrets/admin.json
innerClientAuthenticationCredentialsFile: /etc/raftmq-secrets/cluster.json
{{- end }}
{{- if .Values.tls.secretName }}
tls.enable: true
tls.server.mode: {{ .Values.tls.mode }}
tls.server.certPath: /etc/raftmq-secrets/server.crt
tls.server.keyPath: /etc/raftmq-secrets/server.key
tls.client.trustCertPath: /etc/raftmq-secrets/authority.crt
{{- end }}
{{- end }}

{{- define "raftmq.nameServerFile" -}}
{{- $keys := include "raftmq.securityKeys" . | fromYaml -}}
{{- if include "raftmq.isOpen" . }}{{ $_ := set $keys "trustedNetworks" (include "raftmq.trustedNetworks" .) }}{{ end -}}
{{- range $key, $value := .Values.nameServer.config }}{{ $_ := set $keys $key $value }}{{ end -}}
listenPort=9876
kvConfigPath=/var/lib/raftmq/kvConfig.json
{{- include "raftmq.properties" $keys }}
{{- end }}

{{/* Takes the root and a group. The keys that broker.config may override, as YAML. */}}
{{- define "raftmq.brokerKeys" -}}
{{- $root := index . 0 }}{{ $group := index . 1 }}{{ $values := $root.Values -}}
cleanFileForciblyEnable: false
queueLockReturnMs: 33000
raftBootstrapNeedsAll: true
groupAddress: {{ include "raftmq.groupAddress" . | quote }}
groupAddressOnly: true
trustedNetworks: {{ include "raftmq.trustedNetworks" $root | quote }}
{{- if $group.ports.grpc }}
{{- $short := printf "%s.%s" $group.service $root.Release.Namespace }}
grpcInternalHosts: {{ $group.service }};{{ $short }};{{ $short }}.svc;{{ $short }}.svc.{{ $values.clusterDomain }}
{{- end }}
{{- if and $group.isFirst $values.console.enabled }}
consolePort: 8443
consoleBindAddress: {{ if $values.accounts.secretName }}0.0.0.0{{ else }}127.0.0.1{{ end }}
{{- end }}
{{- include "raftmq.securityKeys" $root }}
{{- if $values.accounts.secretName }}
authorizationEnabled: true
{{- end }}
{{- if $values.memberTls.secretName }}
tls.peer.certPath: /etc/raftmq-secrets/member.crt
tls.peer.keyPath: /etc/raftmq-secrets/member.key
tls.peer.trustCertPath: /etc/raftmq-secrets/members-authority.crt
{{- end }}
{{- if $values.encryption.secretName }}
encryptionKeyFile: /etc/raftmq-secrets/master.key
{{- end }}
{{- if and $values.archive.claimName $values.archive.s3.bucket }}
{{- fail "set either archive.claimName or archive.s3.bucket" }}
{{- else if $values.archive.claimName }}
tieredStoreFilePath: /mnt/raftmq-archive
{{- else if $values.archive.s3.bucket }}
objectStoreBucket: {{ $values.archive.s3.bucket | quote }}
objectStoreEndpoint: {{ $values.archive.s3.endpoint | quote }}
objectStoreRegion: {{ $values.archive.s3.region | quote }}
{{- end }}
{{- end }}

{{/* Takes the root and a group. Its file without the members, which need no restart to change. */}}
{{- define "raftmq.brokerSettings" -}}
{{- $root := index . 0 }}{{ $group := index . 1 -}}
{{- $keys := include "raftmq.brokerKeys" . | fromYaml -}}
{{- range $key, $value := $root.Values.broker.config }}{{ $_ := set $keys $key $value }}{{ end -}}
brokerClusterName={{ $root.Values.clusterName }}
brokerName={{ $group.name }}
dLegerGroup={{ $group.name }}
namesrvAddr={{ include "raftmq.nameServers" $root }}
storePathRootDir=/var/lib/raftmq/store
listenPort=10911
grpcServerPort={{ $group.ports.grpc | default 0 }}
mqttPort={{ $group.ports.mqtt | default 0 }}
amqpPort={{ $group.ports.amqp | default 0 }}
metricsExporterType=PROM
metricsPromExporterPort=5557
{{- include "raftmq.properties" $keys }}
{{- end }}

{{/*
The data of a ConfigMap with one file for each group. A member's host is its pod's name. In its own pod that name is in
/etc/hosts, so the member finds itself and can listen there. In other pods it is a Service, whose address stays when
the pod gets a new one.
*/}}
{{- define "raftmq.groupFiles" -}}
data:
  {{- range $group := include "raftmq.groups" . | fromJsonArray }}
  {{ $group.name }}.conf: |
    dLegerPeers={{ range $number := until (int $.Values.members) }}{{ if $number }};{{ end }}n{{ $number }}-{{ $group.set }}-{{ $number }}:40911{{ end }}
    {{- include "raftmq.brokerSettings" (list $ $group) | nindent 4 }}
  {{- end }}
{{- end }}
