{{- $set := printf "%s-namesrv" (include "raftmq.name" .) }}
{{- $role := .Values.nameServer }}
{{- $file := include "raftmq.nameServerFile" . }}
apiVersion: v1
kind: ConfigMap
{{ include "raftmq.metadata" (list . $set) }}
data:
  namesrv.conf: |
    {{- $file | nindent 4 }}
  {{- /* A later upgrade learns from this that the release is not one of the chart 0.1.2. No pod's checksum covers it. */}}
  chart-version: {{ .Chart.Version | quote }}
{{- include "raftmq.servicesAndBudget" (list . $set $role.replicas (dict "remoting" 9876) (dict "remoting" 9876)) }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "raftmq.metadata" (list . $set) }}
spec:
  serviceName: {{ $set }}
  replicas: {{ $role.replicas }}
  podManagementPolicy: Parallel
  {{- /* Brokers and clients find the one that is back before the next one goes. */}}
  minReadySeconds: 30
  selector: {matchLabels: {app: {{ $set }}}}
  template:
    {{- include "raftmq.podMetadata" (list . $role $set $file) | nindent 4 }}
    spec:
      terminationGracePeriodSeconds: 75
      {{- include "raftmq.podFields" (list . $role) | nindent 6 }}
      {{- include "raftmq.spread" (list . $set) | replace "\n" "\n      " }}
      containers:
        - name: namesrv
          args: [namesrv, -c, /etc/raftmq/namesrv.conf]
          ports: [{name: remoting, containerPort: 9876}]
          readinessProbe: {tcpSocket: {port: remoting}, periodSeconds: 2, failureThreshold: 3}
          livenessProbe: {tcpSocket: {port: remoting}, periodSeconds: 10, failureThreshold: 6}
          resources: {{- toYaml $role.resources | nindent 12 }}
          {{- include "raftmq.containerFields" (list . $role) | nindent 10 }}
      {{- include "raftmq.volumes" (list . $set "namesrv") | replace "\n" "\n      " }}
  {{- include "raftmq.claims" $role.storage | nindent 2 }}
