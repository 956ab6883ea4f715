{{- /*
The two Jobs have one name, so each replaces the one before. A Job that Helm has stopped waiting for can then never act
on files that a later upgrade has outdated.
*/}}
{{- $isStopped := false }}
{{- range include "raftmq.groups" . | fromJsonArray }}{{ $isStopped = or $isStopped .isStopped }}{{ end }}
{{- if and .Values.hooks.enabled (not $isStopped) }}
{{- $name := printf "%s-rollout" (include "raftmq.name" .) }}
{{- /* The release's own ConfigMap has the former files until the upgrade begins. */}}
apiVersion: v1
kind: ConfigMap
{{ include "raftmq.metadata" (list . $name) }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback,post-install,post-upgrade,post-rollback
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{ include "raftmq.groupFiles" . }}
{{- range $command, $events := dict "prepareRollout" "pre-upgrade,pre-rollback" "completeRollout" "post-install,post-upgrade,post-rollback" }}
---
apiVersion: batch/v1
kind: Job
{{ include "raftmq.metadata" (list $ $name) }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- /* A refusal is final. The later Job may meet a member that is restarting, or a volume that is late. */}}
  backoffLimit: {{ ternary 0 3 (eq $command "prepareRollout") }}
  template:
    metadata:
      labels:
        {{- include "raftmq.labels" $ | nindent 8 }}
        {{- with $.Values.broker.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      restartPolicy: Never
      {{- /* The command has no state, and the first process of a container ignores a SIGTERM that it does not catch. */}}
      terminationGracePeriodSeconds: 1
      {{- include "raftmq.podFields" (list $ $.Values.broker) | nindent 6 }}
      {{- if and (eq $command "prepareRollout") (include "raftmq.needsClients" $) }}
      {{- /* The kubelet reads the running release's ConfigMap, so this works where the templates cannot look it up. */}}
      {{- $running := printf "%s-namesrv" (include "raftmq.name" $) }}
      initContainers:
        - name: clients
          command: [sh, -c, 'test -z "$RUNNING" || test -n "$CHART_VERSION" || { echo "$REFUSAL"; exit 1; }']
          resources: {{- toYaml $.Values.hooks.resources | nindent 12 }}
          {{- include "raftmq.imageFields" $ | nindent 10 }}
          env:
            - name: RUNNING
              valueFrom: {configMapKeyRef: {name: {{ $running }}, key: namesrv.conf, optional: true}}
            - name: CHART_VERSION
              valueFrom: {configMapKeyRef: {name: {{ $running }}, key: chart-version, optional: true}}
            - name: REFUSAL
              value: {{ include "raftmq.askForClients" $ | toJson }}
      {{- end }}
      containers:
        - name: rollout
          args: [admin, {{ $command }}, -f, /etc/raftmq, --timeout, "{{ $.Values.hooks.waitSeconds }}"]
          resources: {{- toYaml $.Values.hooks.resources | nindent 12 }}
          {{- include "raftmq.containerFields" (list $ $.Values.broker) | nindent 10 }}
      {{- include "raftmq.volumes" (list $ $name "hook") | replace "\n" "\n      " }}
{{- end }}
{{- end }}
