# Tests of the alert rules, for promtool: scripts/check-alerts.sh runs them. Each alert is silent at
# first, and fires when its cause has lasted.
rule_files: [waltz.rules.yaml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - { series: 'waltz_server_subscriptions{job="waltz",instance="a"}', values: 0x9 stale }
      - { series: 'waltz_server_subscriptions{job="other",instance="a"}', values: 0x9 stale }
      - { series: 'waltz_server_subscriptions{job="other",instance="b"}', values: 0x50 }
    alert_rule_test:
      - { alertname: WaltzNoServer, eval_time: 10m }
      - alertname: WaltzNoServer
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, severity: critical }
            exp_annotations: { summary: "No server of waltz answers.", runbook_url: &log-unavailable "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/log-unavailable.md" }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_open{job="waltz",instance="a",partition="0"}', values: 1x9 0x40 }
      - { series: 'waltz_server_open{job="waltz",instance="a",partition="1"}', values: 1x9 0x40 }
      - { series: 'waltz_server_open{job="waltz",instance="b",partition="1"}', values: 1x50 }
    alert_rule_test:
      - { alertname: WaltzPartitionClosed, eval_time: 10m }
      - alertname: WaltzPartitionClosed
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, severity: critical }
            exp_annotations: { summary: "Partitions of waltz that no server can open: 1.", runbook_url: *log-unavailable }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_cluster_partitions{job="waltz",instance="a"}', values: 2x50 }
      - { series: 'waltz_server_open{job="waltz",instance="b",partition="0"}', values: 1x9 stale }
      - { series: 'waltz_server_open{job="waltz",instance="b",partition="1"}', values: 1x9 stale }
    alert_rule_test:
      - { alertname: WaltzPartitionWithoutServer, eval_time: 10m }
      - alertname: WaltzPartitionWithoutServer
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, severity: critical }
            exp_annotations: { summary: "Partitions of waltz that have no server: 2.", runbook_url: *log-unavailable }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_stalled{job="waltz",instance="a",partition="0"}', values: 0x9 1x40 }
    alert_rule_test:
      - { alertname: WaltzAppendsRefused, eval_time: 10m }
      - alertname: WaltzAppendsRefused
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, severity: critical }
            exp_annotations: { summary: "Partitions of waltz that refuse appends, since disks are full: 1.", runbook_url: &disk-full "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/disk-full.md" }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_metadata_connected{job="waltz",instance="a"}', values: 1x9 0x40 }
    alert_rule_test:
      - { alertname: WaltzMetadataUnreachable, eval_time: 10m }
      - alertname: WaltzMetadataUnreachable
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: critical }
            exp_annotations: { summary: "Server a does not get the metadata from ZooKeeper, so it can take over nothing.", runbook_url: &metadata "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/metadata.md" }
  - interval: 1m
    input_series:
      - { series: 'up{job="waltz",instance="a"}', values: 1x9 0x40 }
      - { series: 'up{job="node",instance="a"}', values: 0x50 }
    alert_rule_test:
      - { alertname: WaltzProcessDown, eval_time: 10m }
      - alertname: WaltzProcessDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "a of waltz does not answer.", runbook_url: &log-degraded "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/log-degraded.md" }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_cluster_stopped_servers{job="waltz",instance="a"}', values: 0x9 2x40 }
    alert_rule_test:
      - { alertname: WaltzServerStopped, eval_time: 10m }
      - alertname: WaltzServerStopped
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, severity: warning }
            exp_annotations: { summary: "Servers of waltz that are not running: 2.", runbook_url: *log-degraded }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_cluster_unable_servers{job="waltz",instance="a"}', values: 0x9 1x40 }
    alert_rule_test:
      - { alertname: WaltzServerUnable, eval_time: 10m }
      - alertname: WaltzServerUnable
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, severity: warning }
            exp_annotations: { summary: "Servers of waltz that run, but are cut off: 1.", runbook_url: *log-degraded }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_replica_counting{job="waltz",instance="a",partition="0",storage="s3"}', values: 1x9 0x40 }
      - { series: 'waltz_server_replica_counting{job="waltz",instance="a",partition="0",storage="s2"}', values: 1x50 }
    alert_rule_test:
      - { alertname: WaltzReplicaDoesNotCount, eval_time: 10m }
      - alertname: WaltzReplicaDoesNotCount
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, storage: s3, severity: warning }
            exp_annotations: { summary: "Replicas on storage node s3 that do not count: 1. Stop no other storage node.", runbook_url: *log-degraded }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_replica_lag_transactions{job="waltz",instance="a",partition="0",storage="s3"}', values: 10x9 200000x40 }
      - { series: 'waltz_server_replica_counting{job="waltz",instance="a",partition="0",storage="s3"}', values: 1x50 }
      - { series: 'waltz_server_replica_lag_transactions{job="waltz",instance="a",partition="0",storage="new"}', values: 200000x50 }
      - { series: 'waltz_server_replica_counting{job="waltz",instance="a",partition="0",storage="new"}', values: 0x50 }
    alert_rule_test:
      - { alertname: WaltzReplicaBehind, eval_time: 10m }
      - alertname: WaltzReplicaBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, storage: s3, severity: warning }
            exp_annotations: { summary: "Storage node s3 does not keep up with the others.", runbook_url: *log-degraded }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_sessions_lost_total{job="waltz",instance="a",partition="0"}', values: 0x4 1x4 2+1x40 }
    alert_rule_test:
      - { alertname: WaltzSessionsLost, eval_time: 10m }
      - alertname: WaltzSessionsLost
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "Server a loses its store sessions again and again.", runbook_url: *log-degraded }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_commit_latency_seconds_bucket{job="waltz",instance="a",partition="0",le="0.25"}', values: 0+100x9 900x40 }
      - { series: 'waltz_server_commit_latency_seconds_bucket{job="waltz",instance="a",partition="0",le="1"}', values: 0+100x50 }
      - { series: 'waltz_server_commit_latency_seconds_bucket{job="waltz",instance="a",partition="0",le="+Inf"}', values: 0+100x50 }
    alert_rule_test:
      - { alertname: WaltzCommitsSlow, eval_time: 10m }
      - alertname: WaltzCommitsSlow
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "Commits on server a are slow.", runbook_url: *log-degraded }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_readers_waiting{job="waltz",instance="a"}', values: 0x50 }
      - { series: 'waltz_server_readers_refused_total{job="waltz",instance="a"}', values: 0x9 1+1x40 }
    alert_rule_test:
      - { alertname: WaltzReadersHeldUp, eval_time: 10m }
      - alertname: WaltzReadersHeldUp
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "Server a holds up or refuses the feeds of a client.", runbook_url: *log-degraded }
  - interval: 1m
    input_series:
      - { series: 'waltz_server_clock_ahead_seconds{job="waltz",instance="a",partition="0"}', values: 1x9 60x40 }
    alert_rule_test:
      - { alertname: WaltzClockAhead, eval_time: 10m }
      - alertname: WaltzClockAhead
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "Transactions on server a get a time in the future.", runbook_url: *log-degraded }
  - interval: 1m
    input_series:
      - { series: 'waltz_tls_certificate_expiry_timestamp_seconds{job="waltz",instance="a"}', values: 1210200x50 }
    alert_rule_test:
      - { alertname: WaltzCertificateExpires, eval_time: 10m }
      - alertname: WaltzCertificateExpires
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "The certificate of a expires in less than 14 days.", runbook_url: *log-degraded }
  - interval: 1m
    input_series:
      - { series: 'waltz_policy_file_broken{job="waltz",instance="a"}', values: 0x9 1x40 }
    alert_rule_test:
      - { alertname: WaltzPolicyBroken, eval_time: 10m }
      - alertname: WaltzPolicyBroken
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "The policy file of a has a mistake, so its next start will fail.", runbook_url: *log-degraded }
  - interval: 1m
    input_series:
      - { series: 'waltz_storage_full{job="waltz",instance="a"}', values: 0x9 1x40 }
    alert_rule_test:
      - { alertname: WaltzStorageFull, eval_time: 10m }
      - alertname: WaltzStorageFull
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: critical }
            exp_annotations: { summary: "The disk of storage node a is full.", runbook_url: *disk-full }
  - interval: 1m
    input_series:
      - { series: 'waltz_storage_disk_low{job="waltz",instance="a"}', values: 0x9 1x40 }
    alert_rule_test:
      - { alertname: WaltzDiskLow, eval_time: 10m }
      - alertname: WaltzDiskLow
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "The log has nine tenths of the space that it can get on storage node a.", runbook_url: *disk-full }
  - interval: 1m
    input_series:
      - { series: 'waltz_storage_disk_free_bytes{job="waltz",instance="a"}', values: 100000-100x100 }
      - { series: 'waltz_storage_disk_reserve_bytes{job="waltz",instance="a"}', values: 50x100 }
      - { series: 'waltz_storage_disk_free_bytes{job="waltz",instance="b"}', values: 100000-1x100 }
      - { series: 'waltz_storage_disk_reserve_bytes{job="waltz",instance="b"}', values: 50x100 }
    alert_rule_test:
      - { alertname: WaltzDiskFillsUp, eval_time: 50m }
      - alertname: WaltzDiskFillsUp
        eval_time: 70m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "At this rate, the disk of storage node a is full within three days.", runbook_url: *disk-full }
  - interval: 1m
    input_series:
      - { series: 'waltz_storage_damaged_replicas{job="waltz",instance="a"}', values: 0x9 1x40 }
    alert_rule_test:
      - { alertname: WaltzReplicaDamaged, eval_time: 10m }
      - alertname: WaltzReplicaDamaged
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: critical }
            exp_annotations: { summary: "Storage node a has damage that was not repaired.", runbook_url: &replica-damaged "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/replica-damaged.md" }
  - interval: 1m
    input_series:
      - { series: 'waltz_backup_lag_seconds{job="waltz",instance="a"}', values: 1x9 90x40 }
    alert_rule_test:
      - { alertname: WaltzBackupBehind, eval_time: 10m }
      - alertname: WaltzBackupBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "The backup of a is more than a minute behind the log.", runbook_url: &backup-behind "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/backup-behind.md" }
  - interval: 1m
    input_series:
      - { series: 'waltz_applier_needs_somebody{job="app",instance="a",view="bank",partition="0"}', values: 0x9 1x40 }
    alert_rule_test:
      - { alertname: WaltzViewStopped, eval_time: 10m }
      - alertname: WaltzViewStopped
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: app, view: bank, severity: critical }
            exp_annotations: { summary: "View bank does not go on by itself.", runbook_url: &view-behind "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/view-behind.md" }
  - interval: 1m
    input_series:
      - { series: 'waltz_applier_dead_letters{job="app",instance="a",view="bank",partition="0"}', values: 0x9 3x40 }
    alert_rule_test:
      - { alertname: WaltzViewIncomplete, eval_time: 10m }
      - alertname: WaltzViewIncomplete
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: app, view: bank, severity: warning }
            exp_annotations: { summary: "View bank has dead letters.", runbook_url: &dead-letters "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/dead-letters.md" }
  - interval: 1m
    input_series:
      - { series: 'waltz_service_reactions_set_aside{job="app",instance="a",service="shop",reaction="charge"}', values: 0x9 3x40 }
    alert_rule_test:
      - { alertname: WaltzReactionSetAside, eval_time: 10m }
      - alertname: WaltzReactionSetAside
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: app, service: shop, reaction: charge, severity: warning }
            exp_annotations: { summary: "Reaction charge of shop has tasks that are set aside: see waltz reaction list.", runbook_url: &reactions "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/reactions.md" }
  - interval: 1m
    input_series:
      - { series: 'waltz_service_reaction_hung_calls{job="app",instance="a",service="shop",reaction="charge"}', values: 0x9 3x40 }
    alert_rule_test:
      - { alertname: WaltzReactionHung, eval_time: 10m }
      - alertname: WaltzReactionHung
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: app, instance: a, service: shop, reaction: charge, severity: warning }
            exp_annotations: { summary: "Reaction charge of shop has calls that don't return in a.", runbook_url: *reactions }
  - interval: 1m
    input_series:
      - { series: 'waltz_service_report_broken{job="app",instance="a",service="shop",report="revenue"}', values: 0x9 1x40 }
    alert_rule_test:
      - { alertname: WaltzReportBroken, eval_time: 20m }
      - alertname: WaltzReportBroken
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: app, service: shop, report: revenue, severity: warning }
            exp_annotations: { summary: "The report revenue of shop is broken.", runbook_url: &report-broken "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/report-broken.md" }
  - interval: 1m
    input_series:
      - { series: 'waltz_service_reaction_held{job="app",instance="a",service="shop",reaction="charge"}', values: 1x50 }
      - { series: 'waltz_service_reaction_held{job="app",instance="b",service="shop",reaction="charge"}', values: 0x19 1x30 }
    alert_rule_test:
      - { alertname: WaltzReactionHeld, eval_time: 19m }
      - alertname: WaltzReactionHeld
        eval_time: 40m
        exp_alerts:
          - exp_labels: { job: app, service: shop, reaction: charge, severity: warning }
            exp_annotations: { summary: "No instance of shop runs the reaction charge: all are held.", runbook_url: *reactions }
  - interval: 1m
    input_series:
      - { series: 'waltz_service_reaction_awaits_release{job="app",instance="a",service="shop",reaction="charge"}', values: 1x19 0x30 }
    alert_rule_test:
      - { alertname: WaltzReactionsAwaitRelease, eval_time: 30m }
      - alertname: WaltzReactionsAwaitRelease
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: app, service: shop, severity: warning }
            exp_annotations: { summary: "The log of shop was restored or has lost transactions, and its reactions wait for waltz resume.", runbook_url: *reactions }
  - interval: 1m
    input_series:
      - { series: 'waltz_service_log_losses_total{job="app",instance="a",service="shop"}', values: 0x5 1x30 }
    alert_rule_test:
      - { alertname: WaltzLogLostTail, eval_time: 30m }
      - alertname: WaltzLogLostTail
        eval_time: 10m
        exp_alerts:
          - exp_labels: { job: app, service: shop, severity: critical }
            exp_annotations: { summary: "The log of shop has lost committed transactions.", runbook_url: "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/lost-tail.md" }
  - interval: 1m
    input_series:
      - { series: 'waltz_applier_lag_seconds{job="app",instance="a",view="bank",partition="0"}', values: 1x9 90x40 }
    alert_rule_test:
      - { alertname: WaltzViewBehind, eval_time: 10m }
      - alertname: WaltzViewBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: app, view: bank, severity: warning }
            exp_annotations: { summary: "View bank is more than a minute behind the log.", runbook_url: *view-behind }
  # One restart is no loop.
  - interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="waltz",instance="a"}', values: 0x9 1+60x40 }
      - { series: 'process_start_time_seconds{job="waltz",instance="b"}', values: 0x24 1500x25 }
    alert_rule_test:
      - { alertname: WaltzProcessRestarting, eval_time: 10m }
      - alertname: WaltzProcessRestarting
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "a of waltz keeps restarting.", runbook_url: *log-degraded }
  # It never answers; it exits and has no label; it crashes again and again; it restarts once; it is a server.
  - interval: 1m
    input_series:
      - { series: 'up{job="waltz",instance="never",component="backup"}', values: _x10 0x40 }
      - { series: 'up{job="waltz",instance="exited"}', values: 1x9 0x40 }
      - { series: 'waltz_backup_lag_seconds{job="waltz",instance="exited"}', values: 0x9 stale }
      - { series: 'up{job="waltz",instance="looping",component="backup"}', values: 1x50 }
      - { series: 'process_start_time_seconds{job="waltz",instance="looping",component="backup"}', values: 0x9 1+60x40 }
      - { series: 'up{job="waltz",instance="restarted",component="backup"}', values: 1x25 0 1x25 }
      - { series: 'process_start_time_seconds{job="waltz",instance="restarted",component="backup"}', values: 0x25 stale 1600x25 }
      - { series: 'up{job="waltz",instance="server"}', values: 0x50 }
    alert_rule_test:
      - { alertname: WaltzBackupDown, eval_time: 10m }
      - alertname: WaltzBackupDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: never, severity: critical }
            exp_annotations: { summary: "The backup process never is not running, or keeps restarting.", runbook_url: *backup-behind }
          - exp_labels: { job: waltz, instance: exited, severity: critical }
            exp_annotations: { summary: "The backup process exited is not running, or keeps restarting.", runbook_url: *backup-behind }
          - exp_labels: { job: waltz, instance: looping, severity: critical }
            exp_annotations: { summary: "The backup process looping is not running, or keeps restarting.", runbook_url: *backup-behind }
  # It never answers; it exits and has no label; it crashes again and again; it restarts once; it is a server.
  - interval: 1m
    input_series:
      - { series: 'up{job="waltz",instance="never",component="sink"}', values: _x10 0x40 }
      - { series: 'up{job="waltz",instance="exited"}', values: 1x9 0x40 }
      - { series: 'waltz_sink_changes_total{job="waltz",instance="exited"}', values: 0x9 stale }
      - { series: 'up{job="waltz",instance="looping",component="sink"}', values: 1x50 }
      - { series: 'process_start_time_seconds{job="waltz",instance="looping",component="sink"}', values: 0x9 1+60x40 }
      - { series: 'up{job="waltz",instance="restarted",component="sink"}', values: 1x25 0 1x25 }
      - { series: 'process_start_time_seconds{job="waltz",instance="restarted",component="sink"}', values: 0x25 stale 1600x25 }
      - { series: 'up{job="waltz",instance="server"}', values: 0x50 }
    alert_rule_test:
      - { alertname: WaltzSinkProcessDown, eval_time: 10m }
      - alertname: WaltzSinkProcessDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: never, severity: critical }
            exp_annotations: { summary: "The sink process never is not running, or keeps restarting.", runbook_url: *view-behind }
          - exp_labels: { job: waltz, instance: exited, severity: critical }
            exp_annotations: { summary: "The sink process exited is not running, or keeps restarting.", runbook_url: *view-behind }
          - exp_labels: { job: waltz, instance: looping, severity: critical }
            exp_annotations: { summary: "The sink process looping is not running, or keeps restarting.", runbook_url: *view-behind }
  # One failover is no reason.
  - interval: 1m
    input_series:
      - { series: 'waltz_backup_failures_total{job="waltz",instance="a"}', values: 0x9 1+1x40 }
      - { series: 'waltz_backup_failures_total{job="waltz",instance="b"}', values: 0x26 5x23 }
    alert_rule_test:
      - { alertname: WaltzBackupFailing, eval_time: 10m }
      - alertname: WaltzBackupFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "The backup of a keeps failing to read the log or to write its destination.", runbook_url: *backup-behind }
  # The last verification has failed.
  - interval: 1m
    input_series:
      - { series: 'waltz_backup_verification_failed{job="waltz",instance="a"}', values: 0x9 1x40 }
    alert_rule_test:
      - { alertname: WaltzBackupVerificationFailed, eval_time: 10m }
      - alertname: WaltzBackupVerificationFailed
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: critical }
            exp_annotations: { summary: "The backup of a is damaged, or could not be read.", runbook_url: &archive-damaged "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/archive-damaged.md" }
  # The tests begin at the time 0, so the last verifications are before it.
  - interval: 1m
    input_series:
      - { series: 'waltz_backup_verification_timestamp_seconds{job="waltz",instance="a"}', values: -777600x450 }
      - { series: 'waltz_backup_verification_timestamp_seconds{job="waltz",instance="b"}', values: -604800x450 }
      - { series: 'waltz_backup_verification_timestamp_seconds{job="waltz",instance="monthly"}', values: -3024000x450 }
      - { series: 'waltz_backup_check_period_seconds{job="waltz",instance="monthly"}', values: 2592000x450 }
    alert_rule_test:
      - { alertname: WaltzBackupVerificationOverdue, eval_time: 5h }
      - alertname: WaltzBackupVerificationOverdue
        eval_time: 7h
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "The backup of a has not been verified in the last nine days.", runbook_url: *backup-behind }
  # It never starts; one of its two versions ends; it starts after some attempts.
  - interval: 1m
    input_series:
      - { series: 'waltz_sink_up{job="waltz",instance="a",view="never"}', values: _x7 0x43 }
      - { series: 'waltz_sink_up{job="waltz",instance="a",view="ended",version="1"}', values: 1x50 }
      - { series: 'waltz_sink_up{job="waltz",instance="a",view="ended",version="2"}', values: 1x9 0x40 }
      - { series: 'waltz_sink_up{job="waltz",instance="a",view="late"}', values: 0x2 1x47 }
    alert_rule_test:
      - { alertname: WaltzSinkDown, eval_time: 10m }
      - alertname: WaltzSinkDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, view: never, severity: critical }
            exp_annotations: { summary: "Sink never on a has not started, has ended, or does not reach its log.", runbook_url: *view-behind }
          - exp_labels: { job: waltz, instance: a, view: ended, severity: critical }
            exp_annotations: { summary: "Sink ended on a has not started, has ended, or does not reach its log.", runbook_url: *view-behind }
  # One materialized view breaks, and the clock stops.
  - interval: 1m
    input_series:
      - { series: 'waltz_sink_materialized_broken{job="waltz",instance="a",view="shop",materialized="shares"}', values: 0x10 1x40 }
      - { series: 'waltz_sink_materialized_broken{job="waltz",instance="a",view="shop",materialized="sums"}', values: 0x50 }
      - { series: 'waltz_sink_clock_overdue_seconds{job="waltz",instance="a",view="shop"}', values: 1x10 60+60x40 }
    alert_rule_test:
      - { alertname: WaltzMaterializedViewBroken, eval_time: 10m }
      - { alertname: WaltzSinkClockStopped, eval_time: 10m }
      - alertname: WaltzMaterializedViewBroken
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, view: shop, materialized: shares, severity: critical }
            exp_annotations: { summary: "The materialized view shares of sink shop is broken.", runbook_url: *report-broken }
      - alertname: WaltzSinkClockStopped
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, view: shop, severity: warning }
            exp_annotations: { summary: "The clock of the materialized views of sink shop does not advance.", runbook_url: *report-broken }
  # The database goes down while the view runs.
  - interval: 1m
    input_series:
      - { series: 'waltz_applier_state{job="waltz",instance="a",view="bank",partition="0",state="retrying"}', values: _x10 1x40 }
      - { series: 'waltz_applier_state{job="waltz",instance="a",view="shop",partition="0",state="applying"}', values: 1x50 }
    alert_rule_test:
      - { alertname: WaltzViewRetrying, eval_time: 10m }
      - alertname: WaltzViewRetrying
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, view: bank, severity: warning }
            exp_annotations: { summary: "View bank is waiting for its database or its log.", runbook_url: &database "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/database.md" }
  # The bank does not reach one of the servers. The shop sees a short failover.
  - interval: 1m
    input_series:
      - { series: 'waltz_service_decisions_total{job="app",instance="a",service="bank",code="ok"}', values: 0+100x50 }
      - { series: 'waltz_service_decisions_total{job="app",instance="a",service="bank",code="unavailable"}', values: 0x9 10+10x40 }
      - { series: 'waltz_service_decisions_total{job="app",instance="a",service="shop",code="ok"}', values: 0+100x50 }
      - { series: 'waltz_service_decisions_total{job="app",instance="a",service="shop",code="unknown"}', values: 0x27 50x22 }
    alert_rule_test:
      - { alertname: WaltzDecisionsFailing, eval_time: 10m }
      - alertname: WaltzDecisionsFailing
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: app, service: bank, severity: critical }
            exp_annotations: { summary: "Decisions of bank end as unavailable, unknown or internal.", runbook_url: &service-down "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/service-down.md" }
  # The bank refuses requests, and the callers of the hall give up. The shop has one surge, and loses a rare caller.
  # The callers of the search leave for their own reasons, and the wiki loses a rare one among many reads. The desk loses many.
  - interval: 1m
    input_series:
      - { series: 'waltz_service_requests_total{job="app",instance="a",service="bank"}', values: 0+6000x50 }
      - { series: 'waltz_service_refused_total{job="app",instance="a",service="bank"}', values: 0x9 600+600x40 }
      - { series: 'waltz_service_lost_total{job="app",instance="a",service="bank"}', values: 0x50 }
      - { series: 'waltz_service_requests_total{job="app",instance="a",service="hall"}', values: 0+6000x50 }
      - { series: 'waltz_service_refused_total{job="app",instance="a",service="hall"}', values: 0x50 }
      - { series: 'waltz_service_lost_total{job="app",instance="a",service="hall"}', values: 0x9 600+600x40 }
      - { series: 'waltz_service_requests_total{job="app",instance="a",service="shop"}', values: 0+6000x50 }
      - { series: 'waltz_service_refused_total{job="app",instance="a",service="shop"}', values: 0x27 900x22 }
      - { series: 'waltz_service_lost_total{job="app",instance="a",service="shop"}', values: 0+10x50 }
      - { series: 'waltz_service_requests_total{job="app",instance="a",service="search"}', values: 0+6000x50 }
      - { series: 'waltz_service_refused_total{job="app",instance="a",service="search"}', values: 0x50 }
      - { series: 'waltz_service_abandoned_total{job="app",instance="a",service="search"}', values: 0+3000x50 }
      - { series: 'waltz_service_lost_total{job="app",instance="a",service="search"}', values: 0x50 }
      - { series: 'waltz_service_decisions_total{job="app",instance="a",service="search",code="ok"}', values: 0+6x50 }
      - { series: 'waltz_service_requests_total{job="app",instance="a",service="wiki"}', values: 0+60000x50 }
      - { series: 'waltz_service_refused_total{job="app",instance="a",service="wiki"}', values: 0x50 }
      - { series: 'waltz_service_abandoned_total{job="app",instance="a",service="wiki"}', values: 0+60x50 }
      - { series: 'waltz_service_lost_total{job="app",instance="a",service="wiki"}', values: 0+60x50 }
      - { series: 'waltz_service_decisions_total{job="app",instance="a",service="wiki",code="ok"}', values: 0+6x50 }
      - { series: 'waltz_service_requests_total{job="app",instance="a",service="desk"}', values: 0+6000x50 }
      - { series: 'waltz_service_refused_total{job="app",instance="a",service="desk"}', values: 0x50 }
      - { series: 'waltz_service_abandoned_total{job="app",instance="a",service="desk"}', values: 0x9 600+600x40 }
      - { series: 'waltz_service_lost_total{job="app",instance="a",service="desk"}', values: 0x9 600+600x40 }
      - { series: 'waltz_service_decisions_total{job="app",instance="a",service="desk",code="ok"}', values: 0+6x50 }
    alert_rule_test:
      - { alertname: WaltzServiceOverloaded, eval_time: 10m }
      - alertname: WaltzServiceOverloaded
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: app, service: bank, severity: warning }
            exp_annotations: { summary: "Service bank refuses requests, or its callers give up.", runbook_url: &overload "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/overload.md" }
          - exp_labels: { job: app, service: hall, severity: warning }
            exp_annotations: { summary: "Service hall refuses requests, or its callers give up.", runbook_url: *overload }
          - exp_labels: { job: app, service: desk, severity: warning }
            exp_annotations: { summary: "Service desk refuses requests, or its callers give up.", runbook_url: *overload }
  # One server has trimming wait for its archive, another fails readers, and a third sees a hiccup.
  - interval: 1m
    input_series:
      - { series: 'waltz_server_trim_waiting_partitions{job="waltz",instance="a",reason="archive_unreachable"}', values: 0x9 2x40 }
      - { series: 'waltz_server_archive_unreachable_total{job="waltz",instance="b"}', values: 0x9 5+5x40 }
      - { series: 'waltz_server_archive_unreachable_total{job="waltz",instance="c"}', values: 0x28 3x21 }
      - { series: 'waltz_server_trim_waiting_partitions{job="waltz",instance="c",reason="archive_behind"}', values: 1x50 }
      - { series: 'waltz_server_archive_damaged_total{job="waltz",instance="a"}', values: 0x14 1x35 }
      - { series: 'waltz_server_trim_waiting_partitions{job="waltz",instance="b",reason="cluster"}', values: 0x4 3x45 }
    alert_rule_test:
      - { alertname: WaltzArchiveUnreachable, eval_time: 10m }
      - { alertname: WaltzArchiveWrong, eval_time: 10m }
      - { alertname: WaltzTrimmingWaits, eval_time: 10m }
      - alertname: WaltzArchiveUnreachable
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: critical }
            exp_annotations: { summary: "Server a can't read the archive: old transactions can't be read, and disks fill.", runbook_url: &archive-unreachable "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/archive-unreachable.md" }
          - exp_labels: { job: waltz, instance: b, severity: critical }
            exp_annotations: { summary: "Server b can't read the archive: old transactions can't be read, and disks fill.", runbook_url: *archive-unreachable }
      - alertname: WaltzArchiveWrong
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: critical }
            exp_annotations: { summary: "Server a has found damage or another history in the archive.", runbook_url: *archive-damaged }
      - alertname: WaltzTrimmingWaits
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, reason: cluster, severity: warning }
            exp_annotations: { summary: "Trimming in waltz waits, for the reason cluster.", runbook_url: *disk-full }
  # The backup has stopped. Partition 0 outgrows its size and 1 its age, and 2 only waits for a pack.
  - interval: 1m
    input_series:
      - { series: 'waltz_server_retention_share_bytes{job="waltz",instance="a"}', values: 1000000000x50 }
      - { series: 'waltz_server_retention_age_seconds{job="waltz",instance="a"}', values: 3600x50 }
      - { series: 'waltz_server_retention_excess_bytes{job="waltz",instance="a",partition="0"}', values: 0+100000000x50 }
      - { series: 'waltz_server_retention_excess_seconds{job="waltz",instance="a",partition="1"}', values: 5000+60x50 }
      - { series: 'waltz_server_retention_excess_bytes{job="waltz",instance="a",partition="2"}', values: 60000000x50 }
    alert_rule_test:
      - { alertname: WaltzRetentionExceeded, eval_time: 10m }
      - alertname: WaltzRetentionExceeded
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, severity: warning }
            exp_annotations: { summary: "Partitions of waltz that are far beyond their retention: 2.", runbook_url: *disk-full }
  # The packs of a backup are damaged, late, unchecked and incomplete.
  - interval: 1m
    input_series:
      - { series: 'waltz_backup_damaged_objects{job="waltz",instance="a"}', values: 0x9 2x40 }
      - { series: 'waltz_backup_pack_lag_seconds{job="waltz",instance="a"}', values: 3000+60x50 }
      - { series: 'waltz_backup_check_age_seconds{job="waltz",instance="a"}', values: 2591500+60x50 }
      - { series: 'waltz_backup_check_age_seconds{job="waltz",instance="monthly"}', values: 2591500+60x50 }
      - { series: 'waltz_backup_check_period_seconds{job="waltz",instance="monthly"}', values: 2592000x50 }
      - { series: 'waltz_backup_needs_earlier{job="waltz",instance="a"}', values: 1x3000 }
    alert_rule_test:
      - { alertname: WaltzBackupDamaged, eval_time: 10m }
      - alertname: WaltzBackupDamaged
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: critical }
            exp_annotations: { summary: "The backup of a has damage that it can't repair.", runbook_url: *archive-damaged }
      - { alertname: WaltzBackupPacksBehind, eval_time: 10m }
      - alertname: WaltzBackupPacksBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "Packs of the backup of a have been due for an hour.", runbook_url: *backup-behind }
      - { alertname: WaltzBackupCheckOverdue, eval_time: 10m }
      - alertname: WaltzBackupCheckOverdue
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "The backup of a has not been checked completely for 30 days.", runbook_url: *backup-behind }
      - { alertname: WaltzBackupNeedsEarlier, eval_time: 10m }
      - alertname: WaltzBackupNeedsEarlier
        eval_time: 49h
        exp_alerts:
          - exp_labels: { job: waltz, instance: a, severity: warning }
            exp_annotations: { summary: "The backup of a still depends on an earlier one.", runbook_url: *backup-behind }
  # One capturer ends, one keeps retrying, and a standby takes over from the third.
  - interval: 1m
    input_series:
      - { series: 'waltz_capture_problem{job="waltz",instance="a",capture="ended"}', values: 0x9 stale }
      - { series: 'waltz_capture_state{job="waltz",instance="a",capture="ended",state="streaming"}', values: 1x9 stale }
      - { series: 'waltz_capture_problem{job="waltz",instance="b",capture="retrying"}', values: 0x9 1x40 }
      - { series: 'waltz_capture_state{job="waltz",instance="b",capture="retrying",state="streaming"}', values: 1x9 0x40 }
      - { series: 'waltz_capture_state{job="waltz",instance="b",capture="retrying",state="retrying"}', values: 0x9 1x40 }
      - { series: 'waltz_capture_problem{job="waltz",instance="c",capture="replaced"}', values: 0x9 stale }
      - { series: 'waltz_capture_state{job="waltz",instance="c",capture="replaced",state="streaming"}', values: 1x9 stale }
      - { series: 'waltz_capture_state{job="waltz",instance="d",capture="replaced",state="copying"}', values: 0x10 1x40 }
    alert_rule_test:
      - { alertname: WaltzCaptureDown, eval_time: 10m }
      - alertname: WaltzCaptureDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, capture: ended, severity: critical }
            exp_annotations: { summary: "Nobody reads the slot of capture ended, so its source keeps more and more WAL.", runbook_url: &capture "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/capture.md" }
          - exp_labels: { job: waltz, capture: retrying, severity: critical }
            exp_annotations: { summary: "Nobody reads the slot of capture retrying, so its source keeps more and more WAL.", runbook_url: *capture }
  - interval: 1m
    input_series:
      - { series: 'waltz_capture_slot_wal_bytes{job="waltz",instance="a",capture="shop"}', values: 0+400000000x50 }
      - { series: 'waltz_capture_slot_wal_bytes{job="waltz",instance="a",capture="busy"}', values: 1000000000x50 }
      - { series: 'waltz_capture_lag_seconds{job="waltz",instance="a",capture="shop"}', values: 0x9 0+60x40 }
      - { series: 'waltz_capture_lag_seconds{job="waltz",instance="a",capture="busy"}', values: 0x24 300x3 0x20 }
      - { series: 'waltz_sink_source_problem{job="waltz",instance="a",view="reports"}', values: 0x9 1x40 }
      - { series: 'waltz_sink_source_lag_seconds{job="waltz",instance="a",view="reports"}', values: 0x9 0+60x40 }
    alert_rule_test:
      - { alertname: WaltzSlotHoldsWAL, eval_time: 10m }
      - alertname: WaltzSlotHoldsWAL
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, capture: shop, severity: warning }
            exp_annotations: { summary: "The slot of capture shop holds more than 4 GiB of WAL.", runbook_url: *capture }
      - { alertname: WaltzCaptureBehind, eval_time: 10m }
      - alertname: WaltzCaptureBehind
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, capture: shop, severity: warning }
            exp_annotations: { summary: "Capture shop is more than a minute behind its source.", runbook_url: *capture }
      - { alertname: WaltzSinkCannotFollow, eval_time: 10m }
      - alertname: WaltzSinkCannotFollow
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, view: reports, severity: critical }
            exp_annotations: { summary: "Sink reports can't follow its source.", runbook_url: *capture }
      - { alertname: WaltzSinkBehindSource, eval_time: 10m }
      - alertname: WaltzSinkBehindSource
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, view: reports, severity: warning }
            exp_annotations: { summary: "The views of sink reports are more than a minute behind their source.", runbook_url: *view-behind }
  - interval: 1m
    input_series:
      - { series: 'waltz_status_problems{job="waltz",instance="a",level="bad",runbook="service-down"}', values: 0x9 1x40 }
      - { series: 'waltz_status_problems{job="waltz",instance="b",level="bad",runbook="service-down"}', values: 0x50 }
      - { series: 'waltz_status_problems{job="waltz",instance="a",level="unknown",runbook="database"}', values: 0x9 1x40 }
      - { series: 'waltz_status_level{job="waltz",instance="a",part="log",level="absent"}', values: 0x9 stale }
      - { series: 'waltz_status_level{job="waltz",instance="a",part="views",level="absent"}', values: 0x9 stale }
      - { series: 'waltz_status_level{job="waltz",instance="b",part="log",level="absent"}', values: 0x50 }
      - { series: 'waltz_status_level{job="waltz",instance="b",part="views",level="absent"}', values: 1x50 }
    alert_rule_test:
      - { alertname: WaltzStatusBad, eval_time: 10m }
      - alertname: WaltzStatusBad
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, runbook: service-down, severity: critical }
            exp_annotations: { summary: "Something in waltz is broken: service-down. Run waltz status.", runbook_url: *service-down }
      - { alertname: WaltzStatusNotWell, eval_time: 10m }
      - alertname: WaltzStatusNotWell
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, runbook: database, severity: warning }
            exp_annotations: { summary: "Something in waltz needs attention, or can't be checked: database. Run waltz status.", runbook_url: *database }
      - { alertname: WaltzStatusMissing, eval_time: 10m }
      - alertname: WaltzStatusMissing
        eval_time: 30m
        exp_alerts:
          - exp_labels: { job: waltz, part: views, severity: warning }
            exp_annotations: { summary: "No process exports the status of the part views of waltz any more.", runbook_url: *log-degraded }
