{{/* What the pods of the StatefulSets and of the Jobs have in common. */}}

{{/* Takes the root, and the values `broker` or `nameServer`. Fields of a pod's spec. */}}
{{- define "raftmq.podFields" -}}
{{- $values := (index . 0).Values }}{{ $role := index . 1 -}}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext:
  {{- range $key, $value := $values.podSecurityContext }}
  {{- if not (kindIs "invalid" $value) }}{{ dict $key $value | toYaml | nindent 2 }}{{ end }}
  {{- end }}
{{- $optional := pick $role "nodeSelector" "tolerations" "priorityClassName" }}
{{- range $key, $value := merge (pick $values "imagePullSecrets" "serviceAccountName") $optional }}
{{- if $value }}{{ dict $key $value | toYaml | nindent 0 }}{{ end }}
{{- end }}
{{- end }}

{{/* Fields of every container. */}}
{{- define "raftmq.imageFields" -}}
image: {{ include "raftmq.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* Takes the root and the values of a role. Fields of a container, with the variables that set `raftmq admin` up. */}}
{{- define "raftmq.containerFields" -}}
{{- $root := index . 0 }}{{ $values := $root.Values -}}
{{ include "raftmq.imageFields" $root }}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: NAMESRV_ADDR
    value: {{ include "raftmq.nameServers" $root }}
  {{- if $values.accounts.secretName }}
  - {name: RAFTMQ_CREDENTIALS_FILE, value: /etc/raftmq-secrets/cluster.json}
  {{- end }}
  {{- if $values.tls.secretName }}
  - {name: TLS_TRUST_CERT_PATH, value: /etc/raftmq-secrets/authority.crt}
  {{- end }}
  {{- with (index . 1).extraEnv }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{/*
Takes the root, a ConfigMap's name, the pod's role (broker, namesrv or hook), and optionally the only file to mount. The
end of a container, and the volumes of its pod except the store. A name server gets neither the members' certificate
nor the master key.
*/}}
{{- define "raftmq.volumes" -}}
{{- $values := (index . 0).Values }}{{ $isNameServer := eq (index . 2) "namesrv" }}{{ $hasStore := ne (index . 2) "hook" -}}
{{- $hasArchive := eq (index . 2) "broker" -}}
{{- $secrets := dict -}}
{{- $_ := set $secrets "accounts" (dict "admin" "admin.json" "cluster" "cluster.json") -}}
{{- $_ := set $secrets "tls" (dict "cert" "server.crt" "key" "server.key" "ca" "authority.crt") -}}
{{- if not $isNameServer -}}
{{- $_ := set $secrets "memberTls" (dict "cert" "member.crt" "key" "member.key" "ca" "members-authority.crt") -}}
{{- $_ := set $secrets "encryption" (dict "key" "master.key") -}}
{{- end -}}
{{- range $part := keys $secrets }}{{ if not (get $values $part).secretName }}{{ $_ := unset $secrets $part }}{{ end }}{{ end }}
    {{- if and $hasArchive $values.archive.s3.bucket $values.archive.s3.secretName }}
    envFrom: [{secretRef: {name: {{ $values.archive.s3.secretName | quote }}}}]
    {{- end }}
    volumeMounts:
      - {name: configuration, mountPath: /etc/raftmq, readOnly: true}
      {{- if $hasStore }}
      - {name: store, mountPath: /var/lib/raftmq}
      {{- end }}
      {{- if $secrets }}
      - {name: secrets, mountPath: /etc/raftmq-secrets, readOnly: true}
      {{- end }}
      {{- if and $hasArchive $values.archive.claimName }}
      - {name: archive, mountPath: /mnt/raftmq-archive}
      {{- end }}
volumes:
  - name: configuration
    configMap: {name: {{ index . 1 }}{{ range slice . 3 }}, items: [{key: {{ . }}, path: {{ . }}}]{{ end }}}
  {{- if and $hasArchive $values.archive.claimName }}
  - name: archive
    persistentVolumeClaim: {claimName: {{ $values.archive.claimName | quote }}}
  {{- end }}
  {{- if $secrets }}
  - name: secrets
    projected:
      sources:
        {{- range $part, $files := $secrets }}
        - secret:
            name: {{ (get $values $part).secretName | quote }}
            items:
              {{- range $field, $file := $files }}
              - {key: {{ get (get $values $part) $field | quote }}, path: {{ $file }}}
              {{- end }}
        {{- end }}
  {{- end }}
{{- end }}

{{/* Takes the root and the label `app`. Keeps those pods apart. */}}
{{- define "raftmq.spread" -}}
{{- $spread := (index . 0).Values.spread }}{{ $app := index . 1 -}}
{{- if ne $spread "none" }}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: {matchLabels: {app: {{ $app }}}}
{{- end }}
{{- if eq $spread "zones" }}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: DoNotSchedule
    labelSelector: {matchLabels: {app: {{ $app }}}}
{{- end }}
{{- end }}

{{/* Takes the root, the values of a role, the label `app`, and the config whose change restarts the pods. */}}
{{- define "raftmq.podMetadata" -}}
{{- $role := index . 1 -}}
metadata:
  labels:
    app: {{ index . 2 }}
    {{- include "raftmq.labels" (index . 0) | nindent 4 }}
    {{- with $role.podLabels }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations:
    checksum/config: {{ index . 3 | sha256sum }}
    {{- with $role.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{/* Takes the values `storage`. Kubernetes keeps these claims when the StatefulSet shrinks or is deleted. */}}
{{- define "raftmq.claims" -}}
volumeClaimTemplates:
  - metadata: {name: store}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: {{ .size }}}}
      {{- with .className }}
      storageClassName: {{ quote . }}
      {{- end }}
{{- end }}

{{/*
Takes the root, a StatefulSet's name, its largest number of pods, the ports of its headless Service and those of each pod's
Service. Servers must find each other before any is ready.
*/}}
{{- define "raftmq.servicesAndBudget" -}}
{{- $root := index . 0 }}{{ $set := index . 1 }}{{ $podPorts := index . 4 }}
---
apiVersion: v1
kind: Service
{{ include "raftmq.metadata" (list $root $set (dict "app" $set)) }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: {{ $set }}}
  {{- include "raftmq.servicePorts" (index . 3) | nindent 2 }}
{{- range $number := until (int (index . 2)) }}
---
apiVersion: v1
kind: Service
{{ include "raftmq.metadata" (list $root (printf "%s-%d" $set $number)) }}
spec:
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $set }}-{{ $number }}}
  {{- include "raftmq.servicePorts" $podPorts | nindent 2 }}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "raftmq.metadata" (list $root $set) }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: {{ $set }}}}
{{- end }}
