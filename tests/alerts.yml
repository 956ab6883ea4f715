# promtool test rules tests/alerts.yml: no rule fires for a group that is well, and each fires for its fault.
rule_files: [../conf/alerts.yml]
tests:
  - name: a group that is well, with a restart and a few refused sends
    interval: 1m
    input_series:
      - series: 'raftmq_group_address_failing{cluster="C",node_id="a",member="n0"}'
        values: 0x60
      - series: 'raftmq_raft_stalled_seconds{cluster="C",node_id="a",member="n0"}'
        values: 1x60
      - series: 'raftmq_log_sync_pending_seconds{cluster="C",node_id="a",member="n0"}'
        values: 1x60
      - series: 'raftmq_raft_serving{cluster="C",node_id="a",member="n0"}'
        values: 1x60
      - series: 'raftmq_raft_peer_connected{cluster="C",node_id="a",member="n0",peer="n1"}'
        values: 1x60
      - series: 'raftmq_raft_term{cluster="C",node_id="a",member="n0"}'
        values: 3x60
      - series: 'raftmq_raft_role{cluster="C",node_id="a",member="n0",role="recovering"}'
        values: 0x60
      - series: 'raftmq_raft_peer_lag_entries{cluster="C",node_id="a",member="n0",peer="n1"}'
        values: 10x60
      - series: 'raftmq_raft_leader_changes_total{cluster="C",node_id="a",member="n0"}'
        values: 1x20 4x40
      - series: 'raftmq_disk_used_percent{cluster="C",node_id="a",instance="h:5557"}'
        values: 79x60
      - series: 'raftmq_state_bytes{cluster="C",node_id="a"}'
        values: 79x60
      - series: 'raftmq_state_limit_bytes{cluster="C",node_id="a"}'
        values: 100x60
      - series: 'raftmq_log_sync_seconds_bucket{cluster="C",node_id="a",member="n0",le="0.1"}'
        values: 0+100x60
      - series: 'raftmq_log_sync_seconds_bucket{cluster="C",node_id="a",member="n0",le="1"}'
        values: 0+100x60
      - series: 'raftmq_log_sync_seconds_bucket{cluster="C",node_id="a",member="n0",le="+Inf"}'
        values: 0+100x60
      - series: 'raftmq_clock_ahead_seconds{cluster="C",node_id="a",member="n0"}'
        values: -1x60
      - series: 'raftmq_log_time_ahead_seconds{cluster="C",node_id="a",member="n0"}'
        values: 60x60
      - series: 'raftmq_log_missing_bytes{cluster="C",node_id="a",member="n0"}'
        values: 0x60
      - series: 'raftmq_log_lost_bytes{cluster="C",node_id="a",member="n0"}'
        values: 0x60
      - series: 'raftmq_sends_refused_total{cluster="C",node_id="a",member="n0"}'
        values: 0x25 9x35
      - series: 'raftmq_clients_refused_total{cluster="C",node_id="a",member="n0"}'
        values: 4x60
      - series: 'rocketmq_consumer_lag_latency{cluster="C",node_id="a",consumer_group="g",topic="T",is_system="false"}'
        values: 1000x60
      - series: 'rocketmq_send_to_dlq_messages_total{cluster="C",node_id="a",consumer_group="g"}'
        values: 2x60
      - series: 'raftmq_archive_behind_seconds{cluster="C",node_id="a"}'
        values: 2x60
      - series: 'raftmq_standby_behind_seconds{cluster="C",node_id="a",member="n0",peer="n3"}'
        values: 0x60
      - series: 'raftmq_standby_behind_seconds{cluster="C",node_id="a",member="n0",peer="n4"}'
        values: 60x60
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 30m, exp_samples: []}
  - name: a group with every fault
    interval: 1m
    input_series:
      - series: 'raftmq_group_address_failing{cluster="C",node_id="a",member="n0"}'
        values: 1x60
      - series: 'raftmq_raft_stalled_seconds{cluster="C",node_id="a",member="n0"}'
        values: 0x60
      - series: 'raftmq_log_sync_pending_seconds{cluster="C",node_id="a",member="n0"}'
        values: 60x60
      - series: 'raftmq_raft_serving{cluster="C",node_id="a",member="n0"}'
        values: 0x60
      - series: 'raftmq_raft_peer_connected{cluster="C",node_id="a",member="n0",peer="n1"}'
        values: 0x60
      - series: 'raftmq_raft_term{cluster="C",node_id="a",member="n0"}'
        values: 3x5 stale
      - series: 'raftmq_raft_role{cluster="C",node_id="a",member="n0",role="recovering"}'
        values: 1x60
      - series: 'raftmq_raft_peer_lag_entries{cluster="C",node_id="a",member="n0",peer="n1"}'
        values: 20000x60
      - series: 'raftmq_raft_leader_changes_total{cluster="C",node_id="a",member="n0"}'
        values: 0+1x60
      - series: 'raftmq_disk_used_percent{cluster="C",node_id="a",instance="h:5557"}'
        values: 91x60
      - series: 'raftmq_state_bytes{cluster="C",node_id="a"}'
        values: 80x60
      - series: 'raftmq_state_limit_bytes{cluster="C",node_id="a"}'
        values: 100x60
      - series: 'raftmq_log_sync_seconds_bucket{cluster="C",node_id="a",member="n0",le="0.1"}'
        values: 0x60
      - series: 'raftmq_log_sync_seconds_bucket{cluster="C",node_id="a",member="n0",le="1"}'
        values: 0+100x60
      - series: 'raftmq_log_sync_seconds_bucket{cluster="C",node_id="a",member="n0",le="+Inf"}'
        values: 0+100x60
      - series: 'raftmq_clock_ahead_seconds{cluster="C",node_id="a",member="n0"}'
        values: -3x60
      - series: 'raftmq_log_time_ahead_seconds{cluster="C",node_id="a",member="n0"}'
        values: 61x60
      - series: 'raftmq_log_missing_bytes{cluster="C",node_id="a",member="n0"}'
        values: 1x60
      - series: 'raftmq_log_lost_bytes{cluster="C",node_id="a",member="n0"}'
        values: 1x60
      - series: 'raftmq_sends_refused_total{cluster="C",node_id="a",member="n0"}'
        values: 0+9x60
      - series: 'raftmq_clients_refused_total{cluster="C",node_id="a",member="n0"}'
        values: 0+1x60
      - series: 'rocketmq_consumer_lag_latency{cluster="C",node_id="a",consumer_group="g",topic="T",is_system="false"}'
        values: 700000x60
      - series: 'rocketmq_send_to_dlq_messages_total{cluster="C",node_id="a",consumer_group="g"}'
        values: 0+1x60
      - series: 'raftmq_archive_behind_seconds{cluster="C",node_id="a"}'
        values: 0+60x60
      - series: 'raftmq_archive_failures_total{cluster="C",node_id="b"}'
        values: 0x60
      - series: 'raftmq_early_removals_total{cluster="C",node_id="a"}'
        values: 0+1x60
      - series: 'raftmq_archive_damaged_segments{cluster="C",node_id="a"}'
        values: 1x60
      - series: 'raftmq_standby_behind_seconds{cluster="C",node_id="a",member="n0",peer="n3"}'
        values: 60x60
    alert_rule_test:
      - alertname: RaftmqStandbyBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "No standby of a has the last 10 seconds of its log."
              runbook: "docs/operate/alerts.md#raftmqstandbybehind"
      - alertname: RaftmqStateNearLimit
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "The state of a has reached 80 % of stateBytesMax."
              runbook: "docs/operate/alerts.md#raftmqstatenearlimit"
      - alertname: RaftmqNoLeader
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "a has no leader, and refuses sends."
              runbook: "docs/operate/alerts.md#raftmqnoleader"
      - alertname: RaftmqMemberUnreachable
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a", peer: "n1"}
            exp_annotations:
              summary: "a does not reach its member n1."
              runbook: "docs/operate/alerts.md#raftmqmemberunreachable"
      - alertname: RaftmqGroupGone
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "No member of a reports metrics."
              runbook: "docs/operate/alerts.md#raftmqgroupgone"
      - alertname: RaftmqMemberRecovering
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a", member: "n0"}
            exp_annotations:
              summary: "n0 of a does not vote."
              runbook: "docs/operate/alerts.md#raftmqmemberrecovering"
      - alertname: RaftmqMemberStalled
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: C, node_id: a, member: n0}
            exp_annotations:
              summary: "n0 of a stores or applies nothing."
              runbook: "docs/operate/alerts.md#raftmqmemberstalled"
      - alertname: RaftmqGroupAddressFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: C, node_id: a, member: n0}
            exp_annotations:
              summary: "n0 of a does not find its group at groupAddress."
              runbook: "docs/operate/alerts.md#raftmqgroupaddressfailing"
      - alertname: RaftmqFollowerBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a", peer: "n1"}
            exp_annotations:
              summary: "n1 of a is far behind its leader."
              runbook: "docs/operate/alerts.md#raftmqfollowerbehind"
      - alertname: RaftmqLeaderChangesOften
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "a has changed its leader more than five times in 15 minutes."
              runbook: "docs/operate/alerts.md#raftmqleaderchangesoften"
      - alertname: RaftmqDiskFilling
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a", instance: "h:5557"}
            exp_annotations:
              summary: "The disk of h:5557 is 80 % full."
              runbook: "docs/operate/alerts.md#raftmqdiskfilling"
      - alertname: RaftmqDiskFull
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "C", node_id: "a", instance: "h:5557"}
            exp_annotations:
              summary: "The disk of h:5557 is so full that its member refuses sends as leader."
              runbook: "docs/operate/alerts.md#raftmqdiskfull"
      - alertname: RaftmqSlowSyncs
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a", member: "n0"}
            exp_annotations:
              summary: "Syncs of n0 of a take more than half a second."
              runbook: "docs/operate/alerts.md#raftmqslowsyncs"
      - alertname: RaftmqClockWrong
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a", member: "n0"}
            exp_annotations:
              summary: "The clock of n0 of a is more than 2 s off."
              runbook: "docs/operate/alerts.md#raftmqclockwrong"
      - alertname: RaftmqLogTimeAhead
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "The log's time of a is ahead of the clocks, so timers are refused."
              runbook: "docs/operate/alerts.md#raftmqlogtimeahead"
      - alertname: RaftmqSegmentsMissing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a", member: "n0"}
            exp_annotations:
              summary: "n0 of a lacks segments of the log."
              runbook: "docs/operate/alerts.md#raftmqsegmentsmissing"
      - alertname: RaftmqSegmentsLost
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "a has lost segments of its log."
              runbook: "docs/operate/alerts.md#raftmqsegmentslost"
      - alertname: RaftmqSendsRefused
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "a keeps refusing sends."
              runbook: "docs/operate/alerts.md#raftmqsendsrefused"
      - alertname: RaftmqClientsRefused
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "a has no room for more clients."
              runbook: "docs/operate/alerts.md#raftmqclientsrefused"
      - alertname: RaftmqConsumerBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", consumer_group: "g", topic: "T"}
            exp_annotations:
              summary: "g has a message of T waiting for ten minutes."
              runbook: "docs/operate/alerts.md#raftmqconsumerbehind"
      - alertname: RaftmqDeadLetters
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", consumer_group: "g"}
            exp_annotations:
              summary: "g has given messages up."
              runbook: "docs/operate/alerts.md#raftmqdeadletters"
      - alertname: RaftmqArchiveBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "The archive of a is more than five minutes behind."
              runbook: "docs/operate/alerts.md#raftmqarchivebehind"
      - alertname: RaftmqArchiveUnreported
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: "C", node_id: "b"}
            exp_annotations:
              summary: "No member of b writes its archive."
              runbook: "docs/operate/alerts.md#raftmqarchiveunreported"
      - alertname: RaftmqArchiveDamaged
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "The archive of a has lost objects."
              runbook: "docs/operate/alerts.md#raftmqarchivedamaged"
      - alertname: RaftmqEarlyRemoval
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, cluster: "C", node_id: "a"}
            exp_annotations:
              summary: "a has deleted messages before their time. auditLog names the consumer groups."
              runbook: "docs/operate/alerts.md#raftmqearlyremoval"
