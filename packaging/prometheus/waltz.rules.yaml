# Alert rules for Prometheus. The runbook_url of each alert says what to do.
#
# The rules expect one job for each cluster, with a name that begins with "waltz". Give the
# targets of sinks and backups the label component, with the value sink or backup. Without it, the
# rules know such a process only for a day after it has last answered.
groups:
  - name: waltz-cluster
    rules:
      - alert: WaltzNoServer
        expr: count by (job) (last_over_time(waltz_server_subscriptions[1d])) unless count by (job) (waltz_server_subscriptions)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No server of {{ $labels.job }} answers."
          runbook_url: &log-unavailable https://github.com/waltz-log/waltz/blob/main/docs/runbooks/log-unavailable.md
      - alert: WaltzPartitionClosed
        expr: count by (job) (max by (job, partition) (waltz_server_open) == 0)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Partitions of {{ $labels.job }} that no server can open: {{ $value }}."
          runbook_url: *log-unavailable
      - alert: WaltzPartitionWithoutServer
        expr: |
          max by (job) (waltz_server_cluster_partitions)
          - (count by (job) (count by (job, partition) (waltz_server_open)) or 0 * max by (job) (waltz_server_cluster_partitions))
          > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Partitions of {{ $labels.job }} that have no server: {{ $value }}."
          runbook_url: *log-unavailable
      - alert: WaltzAppendsRefused
        expr: count by (job) (waltz_server_stalled == 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Partitions of {{ $labels.job }} that refuse appends, since disks are full: {{ $value }}."
          runbook_url: &disk-full https://github.com/waltz-log/waltz/blob/main/docs/runbooks/disk-full.md
      - alert: WaltzMetadataUnreachable
        expr: waltz_server_metadata_connected == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Server {{ $labels.instance }} does not get the metadata from ZooKeeper, so it can take over nothing."
          runbook_url: &metadata https://github.com/waltz-log/waltz/blob/main/docs/runbooks/metadata.md
      - alert: WaltzProcessDown
        expr: up{job=~"waltz.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} does not answer."
          runbook_url: &log-degraded https://github.com/waltz-log/waltz/blob/main/docs/runbooks/log-degraded.md
      - alert: WaltzProcessRestarting
        expr: max by (job, instance) (changes(process_start_time_seconds{job=~"waltz.*"}[10m])) > 3
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} of {{ $labels.job }} keeps restarting."
          runbook_url: *log-degraded
      - alert: WaltzServerStopped
        expr: max by (job) (waltz_server_cluster_stopped_servers) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Servers of {{ $labels.job }} that are not running: {{ $value }}."
          runbook_url: *log-degraded
      - alert: WaltzServerUnable
        expr: max by (job) (waltz_server_cluster_unable_servers) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Servers of {{ $labels.job }} that run, but are cut off: {{ $value }}."
          runbook_url: *log-degraded
      - alert: WaltzReplicaDoesNotCount
        expr: count by (job, storage) (waltz_server_replica_counting == 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Replicas on storage node {{ $labels.storage }} that do not count: {{ $value }}. Stop no other storage node."
          runbook_url: *log-degraded
      - alert: WaltzReplicaBehind
        expr: max by (job, storage) (waltz_server_replica_lag_transactions and waltz_server_replica_counting == 1) > 100000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Storage node {{ $labels.storage }} does not keep up with the others."
          runbook_url: *log-degraded
      - alert: WaltzSessionsLost
        expr: max by (job, instance) (increase(waltz_server_sessions_lost_total[15m])) > 3
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Server {{ $labels.instance }} loses its store sessions again and again."
          runbook_url: *log-degraded
      - alert: WaltzCommitsSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(waltz_server_commit_latency_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Commits on server {{ $labels.instance }} are slow."
          runbook_url: *log-degraded
      - alert: WaltzReadersHeldUp
        expr: waltz_server_readers_waiting > 0 or increase(waltz_server_readers_refused_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Server {{ $labels.instance }} holds up or refuses the feeds of a client."
          runbook_url: *log-degraded
      - alert: WaltzClockAhead
        expr: max by (job, instance) (waltz_server_clock_ahead_seconds) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Transactions on server {{ $labels.instance }} get a time in the future."
          runbook_url: *log-degraded
      - alert: WaltzCertificateExpires
        expr: waltz_tls_certificate_expiry_timestamp_seconds - time() < 14 * 24 * 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in less than 14 days."
          runbook_url: *log-degraded
      - alert: WaltzPolicyBroken
        expr: waltz_policy_file_broken == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The policy file of {{ $labels.instance }} has a mistake, so its next start will fail."
          runbook_url: *log-degraded
  - name: waltz-storage
    rules:
      - alert: WaltzStorageFull
        expr: waltz_storage_full == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk of storage node {{ $labels.instance }} is full."
          runbook_url: *disk-full
      - alert: WaltzDiskLow
        expr: waltz_storage_disk_low == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The log has nine tenths of the space that it can get on storage node {{ $labels.instance }}."
          runbook_url: *disk-full
      - alert: WaltzDiskFillsUp
        expr: predict_linear(waltz_storage_disk_free_bytes[6h], 3 * 24 * 3600) < waltz_storage_disk_reserve_bytes
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "At this rate, the disk of storage node {{ $labels.instance }} is full within three days."
          runbook_url: *disk-full
      - alert: WaltzReplicaDamaged
        expr: waltz_storage_damaged_replicas > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Storage node {{ $labels.instance }} has damage that was not repaired."
          runbook_url: &replica-damaged https://github.com/waltz-log/waltz/blob/main/docs/runbooks/replica-damaged.md
      - alert: WaltzBackupBehind
        expr: max by (job, instance) (waltz_backup_lag_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The backup of {{ $labels.instance }} is more than a minute behind the log."
          runbook_url: &backup-behind https://github.com/waltz-log/waltz/blob/main/docs/runbooks/backup-behind.md
      - alert: WaltzBackupDown
        expr: |
          max by (job, instance) (avg_over_time(up[3m]) < 0.5 or changes(process_start_time_seconds[10m]) > 3)
          and on (job, instance) (up{job=~"waltz.*", component="backup"} or last_over_time(waltz_backup_lag_seconds[1d]))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The backup process {{ $labels.instance }} is not running, or keeps restarting."
          runbook_url: *backup-behind
      - alert: WaltzBackupFailing
        expr: max by (job, instance) (increase(waltz_backup_failures_total[5m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The backup of {{ $labels.instance }} keeps failing to read the log or to write its destination."
          runbook_url: *backup-behind
      - alert: WaltzBackupVerificationFailed
        expr: max by (job, instance) (waltz_backup_verification_failed) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The backup of {{ $labels.instance }} is damaged, or could not be read."
          runbook_url: &archive-damaged https://github.com/waltz-log/waltz/blob/main/docs/runbooks/archive-damaged.md
      - alert: WaltzBackupVerificationOverdue
        expr: >-
          time() - max by (job, instance) (waltz_backup_verification_timestamp_seconds) > 9 * 24 * 3600
          unless time() - max by (job, instance) (waltz_backup_verification_timestamp_seconds)
          < 2 * max by (job, instance) (waltz_backup_check_period_seconds)
        for: 6h
        labels: { severity: warning }
        annotations:
          summary: "The backup of {{ $labels.instance }} has not been verified in the last nine days."
          runbook_url: *backup-behind
      - alert: WaltzBackupDamaged
        expr: max by (job, instance) (waltz_backup_damaged_objects) > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "The backup of {{ $labels.instance }} has damage that it can't repair."
          runbook_url: *archive-damaged
      - alert: WaltzBackupPacksBehind
        expr: max by (job, instance) (waltz_backup_pack_lag_seconds) > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Packs of the backup of {{ $labels.instance }} have been due for an hour."
          runbook_url: *backup-behind
      - alert: WaltzBackupCheckOverdue
        expr: >-
          max by (job, instance) (waltz_backup_check_age_seconds) > 30 * 24 * 3600
          unless max by (job, instance) (waltz_backup_check_age_seconds)
          < 2 * max by (job, instance) (waltz_backup_check_period_seconds)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The backup of {{ $labels.instance }} has not been checked completely for 30 days."
          runbook_url: *backup-behind
      - alert: WaltzBackupNeedsEarlier
        expr: max by (job, instance) (waltz_backup_needs_earlier) == 1
        for: 2d
        labels: { severity: warning }
        annotations:
          summary: "The backup of {{ $labels.instance }} still depends on an earlier one."
          runbook_url: *backup-behind
  - name: waltz-retention
    rules:
      - alert: WaltzArchiveUnreachable
        expr: |
          max by (job, instance) (
            waltz_server_trim_waiting_partitions{reason="archive_unreachable"} > 0
            or increase(waltz_server_archive_unreachable_total[2m]) > 0
          )
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Server {{ $labels.instance }} can't read the archive: old transactions can't be read, and disks fill."
          runbook_url: &archive-unreachable https://github.com/waltz-log/waltz/blob/main/docs/runbooks/archive-unreachable.md
      - alert: WaltzArchiveWrong
        expr: max by (job, instance) (increase(waltz_server_archive_damaged_total[1h])) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Server {{ $labels.instance }} has found damage or another history in the archive."
          runbook_url: *archive-damaged
      - alert: WaltzTrimmingWaits
        expr: max by (job, reason) (waltz_server_trim_waiting_partitions{reason="cluster"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Trimming in {{ $labels.job }} waits, for the reason {{ $labels.reason }}."
          runbook_url: *disk-full
      - alert: WaltzRetentionExceeded
        expr: |
          count by (job) (
            waltz_server_retention_excess_bytes > on (job, instance) group_left () (waltz_server_retention_share_bytes + 64 * 1024 * 1024)
            or waltz_server_retention_excess_seconds > on (job, instance) group_left () (waltz_server_retention_age_seconds / 2 + 3600)
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Partitions of {{ $labels.job }} that are far beyond their retention: {{ $value }}."
          runbook_url: *disk-full
  - name: waltz-views
    rules:
      - alert: WaltzViewStopped
        expr: max by (job, view) (waltz_applier_needs_somebody) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "View {{ $labels.view }} does not go on by itself."
          runbook_url: &view-behind https://github.com/waltz-log/waltz/blob/main/docs/runbooks/view-behind.md
      - alert: WaltzSinkDown
        expr: max by (job, instance, view) (waltz_sink_up == 0)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Sink {{ $labels.view }} on {{ $labels.instance }} has not started, has ended, or does not reach its log."
          runbook_url: *view-behind
      - alert: WaltzMaterializedViewBroken
        expr: max by (job, view, materialized) (waltz_sink_materialized_broken == 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The materialized view {{ $labels.materialized }} of sink {{ $labels.view }} is broken."
          runbook_url: &report-broken https://github.com/waltz-log/waltz/blob/main/docs/runbooks/report-broken.md
      - alert: WaltzSinkClockStopped
        expr: min by (job, view) (waltz_sink_clock_overdue_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The clock of the materialized views of sink {{ $labels.view }} does not advance."
          runbook_url: *report-broken
      - alert: WaltzSinkProcessDown
        expr: |
          max by (job, instance) (avg_over_time(up[3m]) < 0.5 or changes(process_start_time_seconds[10m]) > 3)
          and on (job, instance) (up{job=~"waltz.*", component="sink"} or last_over_time(waltz_sink_changes_total[1d]))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The sink process {{ $labels.instance }} is not running, or keeps restarting."
          runbook_url: *view-behind
      - alert: WaltzViewRetrying
        expr: max by (job, view) (waltz_applier_state{state=~"starting|retrying"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "View {{ $labels.view }} is waiting for its database or its log."
          runbook_url: &database https://github.com/waltz-log/waltz/blob/main/docs/runbooks/database.md
      - alert: WaltzDecisionsFailing
        expr: |
          sum by (job, service) (rate(waltz_service_decisions_total{code=~"unavailable|unknown|internal"}[2m]))
          / sum by (job, service) (rate(waltz_service_decisions_total[2m])) > 0.01
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "Decisions of {{ $labels.service }} end as unavailable, unknown or internal."
          runbook_url: &service-down https://github.com/waltz-log/waltz/blob/main/docs/runbooks/service-down.md
      - alert: WaltzServiceOverloaded
        expr: |
          sum by (job, service) (rate(waltz_service_refused_total[2m]) + rate(waltz_service_lost_total[2m]))
          > 0.1 + 0.01 * sum by (job, service) (rate(waltz_service_requests_total[2m]))
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "Service {{ $labels.service }} refuses requests, or its callers give up."
          runbook_url: https://github.com/waltz-log/waltz/blob/main/docs/runbooks/overload.md
      - alert: WaltzViewIncomplete
        expr: max by (job, view) (waltz_applier_dead_letters) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "View {{ $labels.view }} has dead letters."
          runbook_url: &dead-letters https://github.com/waltz-log/waltz/blob/main/docs/runbooks/dead-letters.md
      - alert: WaltzViewBehind
        expr: max by (job, view) (waltz_applier_lag_seconds) > 60
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "View {{ $labels.view }} is more than a minute behind the log."
          runbook_url: *view-behind
      - alert: WaltzReactionSetAside
        expr: max by (job, service, reaction) (waltz_service_reactions_set_aside) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Reaction {{ $labels.reaction }} of {{ $labels.service }} has tasks that are set aside: see waltz reaction list."
          runbook_url: &reactions https://github.com/waltz-log/waltz/blob/main/docs/runbooks/reactions.md
      - alert: WaltzReactionHung
        expr: max by (job, instance, service, reaction) (waltz_service_reaction_hung_calls) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Reaction {{ $labels.reaction }} of {{ $labels.service }} has calls that don't return in {{ $labels.instance }}."
          runbook_url: *reactions
      - alert: WaltzReportBroken
        expr: max by (job, service, report) (waltz_service_report_broken == 1)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The report {{ $labels.report }} of {{ $labels.service }} is broken."
          runbook_url: *report-broken
      - alert: WaltzReactionHeld
        expr: min by (job, service, reaction) (waltz_service_reaction_held) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "No instance of {{ $labels.service }} runs the reaction {{ $labels.reaction }}: all are held."
          runbook_url: *reactions
      - alert: WaltzReactionsAwaitRelease
        expr: max by (job, service) (waltz_service_reaction_awaits_release) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The log of {{ $labels.service }} was restored or has lost transactions, and its reactions wait for waltz resume."
          runbook_url: *reactions
      - alert: WaltzLogLostTail
        expr: max by (job, service) (increase(waltz_service_log_losses_total[15m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "The log of {{ $labels.service }} has lost committed transactions."
          runbook_url: https://github.com/waltz-log/waltz/blob/main/docs/runbooks/lost-tail.md
  - name: waltz-capture
    rules:
      - alert: WaltzCaptureDown
        expr: |
          count by (job, capture) (last_over_time(waltz_capture_problem[1d]))
          unless count by (job, capture) (waltz_capture_state{state=~"copying|streaming"} == 1)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Nobody reads the slot of capture {{ $labels.capture }}, so its source keeps more and more WAL."
          runbook_url: &capture https://github.com/waltz-log/waltz/blob/main/docs/runbooks/capture.md
      - alert: WaltzSlotHoldsWAL
        expr: max by (job, capture) (waltz_capture_slot_wal_bytes) > 4 * 1024 * 1024 * 1024
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The slot of capture {{ $labels.capture }} holds more than 4 GiB of WAL."
          runbook_url: *capture
      - alert: WaltzCaptureBehind
        expr: max by (job, capture) (waltz_capture_lag_seconds) > 60 or max by (job, capture) (waltz_capture_stalled) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Capture {{ $labels.capture }} is more than a minute behind its source."
          runbook_url: *capture
      - alert: WaltzSinkCannotFollow
        expr: max by (job, view) (waltz_sink_source_problem) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Sink {{ $labels.view }} can't follow its source."
          runbook_url: *capture
      - alert: WaltzSinkBehindSource
        expr: max by (job, view) (waltz_sink_source_lag_seconds) > 60
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The views of sink {{ $labels.view }} are more than a minute behind their source."
          runbook_url: *view-behind
  # The verdict of waltz status, from a gateway, from waltz dev, or from waltz status --metrics-listen.
  - name: waltz-status
    rules:
      - alert: WaltzStatusBad
        expr: max by (job, runbook) (waltz_status_problems{level="bad"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Something in {{ $labels.job }} is broken: {{ $labels.runbook }}. Run waltz status."
          runbook_url: "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/{{ $labels.runbook }}.md"
      - alert: WaltzStatusNotWell
        expr: max by (job, runbook) (waltz_status_problems{level=~"warn|unknown"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Something in {{ $labels.job }} needs attention, or can't be checked: {{ $labels.runbook }}. Run waltz status."
          runbook_url: "https://github.com/waltz-log/waltz/blob/main/docs/runbooks/{{ $labels.runbook }}.md"
      - alert: WaltzStatusMissing
        expr: |
          count by (job, part) (last_over_time(waltz_status_level{level="absent"}[1d]) == 0)
          unless count by (job, part) (waltz_status_level{level="absent"} == 0)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No process exports the status of the part {{ $labels.part }} of {{ $labels.job }} any more."
          runbook_url: *log-degraded
