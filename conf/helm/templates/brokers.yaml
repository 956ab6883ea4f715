{{- $role := .Values.broker }}
{{- /* The manifest of the releases has a ConfigMap raftmq-broker. Its pods need it until they are replaced. */}}
{{- $files := printf "%s-groups" (include "raftmq.name" .) }}
apiVersion: v1
kind: ConfigMap
{{ include "raftmq.metadata" (list . $files) }}
{{ include "raftmq.groupFiles" . }}
{{- range $group := include "raftmq.groups" . | fromJsonArray }}
{{- $own := dict "raft" 40911 "metrics" 5557 }}
{{- $ofPod := merge (dict "raft" 40911) (pick $group.ports "remoting" "grpc") }}
{{- /*
Services for the largest group. Peers look a new member up before its pod exists, and DNS would cache that the name is
unknown. The member could not start meanwhile.
*/}}
{{- include "raftmq.servicesAndBudget" (list $ $group.set 7 $own $ofPod) }}
---
{{- /* The group's one address. It leads to ready members only, and each forwards to the leader. */}}
apiVersion: v1
kind: Service
{{ include "raftmq.metadata" (list $ $group.service) }}
spec:
  selector: {app: {{ $group.set }}}
  {{- include "raftmq.servicePorts" $group.ports | nindent 2 }}
{{- if and $group.isFirst $.Values.console.enabled }}
{{- $_ := set $own "console" 8443 }}
---
apiVersion: v1
kind: Service
{{ include "raftmq.metadata" (list $ (printf "%s-console" (include "raftmq.name" $))) }}
spec:
  {{- /* Each member has its own sessions. */}}
  sessionAffinity: ClientIP
  selector: {app: {{ $group.set }}}
  {{- include "raftmq.servicePorts" (dict "console" 8443) | nindent 2 }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "raftmq.metadata" (list $ $group.set) }}
spec:
  serviceName: {{ $group.set }}
  replicas: {{ ternary 0 $.Values.members $group.isStopped }}
  {{- /* One after the other would never begin: the first member is ready only when there is a majority. */}}
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  {{- /* The Services lead to the member that is back before the next one goes. */}}
  minReadySeconds: 5
  selector: {matchLabels: {app: {{ $group.set }}}}
  template:
    {{- include "raftmq.podMetadata" (list $ $role $group.set (include "raftmq.brokerSettings" (list $ $group))) | nindent 4 }}
    spec:
      {{- /* A stopping member hands over leadership, and serves its clients until they have a new route. */}}
      terminationGracePeriodSeconds: {{ add 55 (div (add 999 (int64 ($role.config.drainTimeoutMs | default 35000))) 1000) }}
      {{- include "raftmq.podFields" (list $ $role) | nindent 6 }}
      {{- include "raftmq.spread" (list $ $group.set) | replace "\n" "\n      " }}
      containers:
        - name: broker
          args:
            - broker
            - -c
            - /etc/raftmq/{{ $group.name }}.conf
            - brokerIP1=$(POD_NAME).{{ include "raftmq.domain" $ }}
          ports:
            {{- range $name, $port := merge $own $group.ports }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
          readinessProbe:
            httpGet: {path: /ready, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          {{- /* This is answered while a long log is read, and while the disk is slow. */}}
          livenessProbe:
            httpGet: {path: /live, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources: {{- toYaml $role.resources | nindent 12 }}
          {{- include "raftmq.containerFields" (list $ $role) | nindent 10 }}
      {{- include "raftmq.volumes" (list $ $files "broker") | replace "\n" "\n      " }}
  {{- include "raftmq.claims" $role.storage | nindent 2 }}
{{- end }}
