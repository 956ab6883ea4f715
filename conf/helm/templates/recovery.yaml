{{- /*
Templates of Jobs for the members of a stopped group, for `kubectl create job --from=cronjob/NAME`. None runs by
itself: they are suspended, and their date never comes.
*/}}
{{- $groups := include "raftmq.groups" . | fromJsonArray }}
{{- range $name, $isStopped := .Values.stopped }}
{{- $isKnown := false }}{{ range $groups }}{{ $isKnown = or $isKnown (eq .name $name) }}{{ end }}
{{- if and $isStopped (not $isKnown) }}{{ fail (printf "stopped names %s: the groups are broker-a to %s" $name (last $groups).name) }}{{ end }}
{{- end }}
{{- range $group := $groups }}
{{- if $group.isStopped }}
{{- $file := printf "/etc/raftmq/%s.conf" $group.name }}
{{- $restore := list "restore" "-c" "/etc/raftmq" "--to" $.Values.restoreTo }}
{{- $jobs := dict "check" (list "recover" "-c" $file "--check") "recover" (list "recover" "-c" $file "--yes") }}
{{- $_ := set $jobs "plan" (append $restore "--check") }}
{{- $_ := set $jobs "restore" (append $restore "--moveAside") }}
{{- range $number := until (int $.Values.members) }}
{{- $pod := printf "%s-%d" $group.set $number }}
{{- range $job, $arguments := $jobs }}
---
apiVersion: batch/v1
kind: CronJob
{{ include "raftmq.metadata" (list $ (printf "%s-%s" $pod $job)) }}
spec:
  suspend: true
  schedule: "0 0 31 2 *"
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          labels:
            {{- include "raftmq.labels" $ | nindent 12 }}
            {{- with $.Values.broker.podLabels }}{{ toYaml . | nindent 12 }}{{ end }}
        spec:
          {{- /* By this name the command finds its member in dLegerPeers. */}}
          hostname: {{ $pod }}
          restartPolicy: Never
          {{- include "raftmq.podFields" (list $ $.Values.broker) | nindent 10 }}
          containers:
            - name: {{ $job }}
              args: {{ toJson $arguments }}
              resources: {{- toYaml $.Values.broker.resources | nindent 16 }}
              {{- include "raftmq.containerFields" (list $ $.Values.broker) | nindent 14 }}
          {{- include "raftmq.volumes" (list $ (printf "%s-groups" (include "raftmq.name" $)) "broker" (base $file)) | replace "\n" "\n          " }}
            - name: store
              persistentVolumeClaim: {claimName: store-{{ $pod }}}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
