# Alert rules for Prometheus: name this file under rule_files. The metrics are listed in docs/operate/metrics.md.
# When one fires, follow its runbook.
groups:
  - name: raftmq
    rules:
      - alert: RaftmqNoLeader
        expr: max by (cluster, node_id) (raftmq_raft_serving) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node_id }} has no leader, and refuses sends."
          runbook: "docs/operate/alerts.md#raftmqnoleader"
      - alert: RaftmqMemberUnreachable
        expr: min by (cluster, node_id, peer) (raftmq_raft_peer_connected) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node_id }} does not reach its member {{ $labels.peer }}."
          runbook: "docs/operate/alerts.md#raftmqmemberunreachable"
      - alert: RaftmqGroupGone
        expr: max by (cluster, node_id) (last_over_time(raftmq_raft_term[1h])) unless max by (cluster, node_id) (raftmq_raft_term)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No member of {{ $labels.node_id }} reports metrics."
          runbook: "docs/operate/alerts.md#raftmqgroupgone"
      - alert: RaftmqMemberRecovering
        expr: max by (cluster, node_id, member) (raftmq_raft_role{role="recovering"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.node_id }} does not vote."
          runbook: "docs/operate/alerts.md#raftmqmemberrecovering"
      - alert: RaftmqMemberStalled
        expr: max by (cluster, node_id, member) (raftmq_raft_stalled_seconds > 10 or raftmq_log_sync_pending_seconds > 10)
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.node_id }} stores or applies nothing."
          runbook: "docs/operate/alerts.md#raftmqmemberstalled"
      - alert: RaftmqGroupAddressFailing
        expr: max by (cluster, node_id, member) (raftmq_group_address_failing) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.node_id }} does not find its group at groupAddress."
          runbook: "docs/operate/alerts.md#raftmqgroupaddressfailing"
      - alert: RaftmqFollowerBehind
        expr: max by (cluster, node_id, peer) (raftmq_raft_peer_lag_entries) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} of {{ $labels.node_id }} is far behind its leader."
          runbook: "docs/operate/alerts.md#raftmqfollowerbehind"
      - alert: RaftmqStandbyBehind
        expr: min by (cluster, node_id) (raftmq_standby_behind_seconds) > 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No standby of {{ $labels.node_id }} has the last 10 seconds of its log."
          runbook: "docs/operate/alerts.md#raftmqstandbybehind"
      - alert: RaftmqLeaderChangesOften
        expr: max by (cluster, node_id) (increase(raftmq_raft_leader_changes_total[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node_id }} has changed its leader more than five times in 15 minutes."
          runbook: "docs/operate/alerts.md#raftmqleaderchangesoften"
      - alert: RaftmqDiskFilling
        expr: max by (cluster, node_id, instance) (raftmq_disk_used_percent) >= 80
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is 80 % full."
          runbook: "docs/operate/alerts.md#raftmqdiskfilling"
      - alert: RaftmqDiskFull
        expr: max by (cluster, node_id, instance) (raftmq_disk_used_percent) >= 90
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is so full that its member refuses sends as leader."
          runbook: "docs/operate/alerts.md#raftmqdiskfull"
      - alert: RaftmqEarlyRemoval
        expr: sum by (cluster, node_id) (increase(raftmq_early_removals_total[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node_id }} has deleted messages before their time. auditLog names the consumer groups."
          runbook: "docs/operate/alerts.md#raftmqearlyremoval"
      - alert: RaftmqStateNearLimit
        expr: max by (cluster, node_id) (raftmq_state_bytes / raftmq_state_limit_bytes) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The state of {{ $labels.node_id }} has reached 80 % of stateBytesMax."
          runbook: "docs/operate/alerts.md#raftmqstatenearlimit"
      - alert: RaftmqSlowSyncs
        expr: histogram_quantile(0.99, sum by (cluster, node_id, member, le) (rate(raftmq_log_sync_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Syncs of {{ $labels.member }} of {{ $labels.node_id }} take more than half a second."
          runbook: "docs/operate/alerts.md#raftmqslowsyncs"
      - alert: RaftmqClockWrong
        expr: max by (cluster, node_id, member) (abs(raftmq_clock_ahead_seconds)) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.member }} of {{ $labels.node_id }} is more than 2 s off."
          runbook: "docs/operate/alerts.md#raftmqclockwrong"
      - alert: RaftmqLogTimeAhead
        expr: max by (cluster, node_id) (raftmq_log_time_ahead_seconds) > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The log's time of {{ $labels.node_id }} is ahead of the clocks, so timers are refused."
          runbook: "docs/operate/alerts.md#raftmqlogtimeahead"
      - alert: RaftmqSegmentsMissing
        expr: max by (cluster, node_id, member) (raftmq_log_missing_bytes) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} of {{ $labels.node_id }} lacks segments of the log."
          runbook: "docs/operate/alerts.md#raftmqsegmentsmissing"
      - alert: RaftmqSegmentsLost
        expr: max by (cluster, node_id) (raftmq_log_lost_bytes) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node_id }} has lost segments of its log."
          runbook: "docs/operate/alerts.md#raftmqsegmentslost"
      - alert: RaftmqSendsRefused
        expr: sum by (cluster, node_id) (rate(raftmq_sends_refused_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node_id }} keeps refusing sends."
          runbook: "docs/operate/alerts.md#raftmqsendsrefused"
      - alert: RaftmqClientsRefused
        expr: sum by (cluster, node_id) (increase(raftmq_clients_refused_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node_id }} has no room for more clients."
          runbook: "docs/operate/alerts.md#raftmqclientsrefused"
      - alert: RaftmqConsumerBehind
        expr: max by (cluster, consumer_group, topic) (rocketmq_consumer_lag_latency{is_system="false"}) > 600000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumer_group }} has a message of {{ $labels.topic }} waiting for ten minutes."
          runbook: "docs/operate/alerts.md#raftmqconsumerbehind"
      - alert: RaftmqDeadLetters
        expr: sum by (cluster, consumer_group) (increase(rocketmq_send_to_dlq_messages_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.consumer_group }} has given messages up."
          runbook: "docs/operate/alerts.md#raftmqdeadletters"
      - alert: RaftmqArchiveBehind
        expr: max by (cluster, node_id) (raftmq_archive_behind_seconds) > 300
        labels: {severity: warning}
        annotations:
          summary: "The archive of {{ $labels.node_id }} is more than five minutes behind."
          runbook: "docs/operate/alerts.md#raftmqarchivebehind"
      - alert: RaftmqArchiveUnreported
        expr: count by (cluster, node_id) (raftmq_archive_failures_total) unless on (cluster, node_id) raftmq_archive_behind_seconds
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No member of {{ $labels.node_id }} writes its archive."
          runbook: "docs/operate/alerts.md#raftmqarchiveunreported"
      - alert: RaftmqArchiveDamaged
        expr: max by (cluster, node_id) (raftmq_archive_damaged_segments) > 0
        labels: {severity: critical}
        annotations:
          summary: "The archive of {{ $labels.node_id }} has lost objects."
          runbook: "docs/operate/alerts.md#raftmqarchivedamaged"
