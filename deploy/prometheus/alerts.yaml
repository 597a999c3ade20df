# Alerts for brokers whose targets have the label pgcursus_installation or the job name "pgcursus". Every aggregation
# and join must keep that label. docs/operations/monitoring.md explains the label and each alert.
# promtool check rules alerts.yaml; promtool test rules alerts_test.yaml

groups:
  - name: pgcursus
    rules:
      - alert: PgcursusDown
        expr: (up{job="pgcursus"} or up{pgcursus_installation!=""}) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The broker {{ $labels.instance }} cannot be scraped

      # Service discovery removes the targets of deleted brokers, so a labelled installation is remembered for a day.
      - alert: PgcursusAllDown
        expr: |
          max by (pgcursus_installation) (
            up{job="pgcursus"} or up{pgcursus_installation!=""}
            or 0 * last_over_time(up{pgcursus_installation!=""}[1d])) == 0
          or absent(up{job="pgcursus"} or last_over_time(up{pgcursus_installation!=""}[1d]))
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            No broker can be scraped

      - alert: PgcursusDatabaseUnavailable
        expr: pgcursus_database_ready == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The broker {{ $labels.instance }} has lost a connection to PostgreSQL

      - alert: PgcursusStandbyMissing
        expr: pgcursus_standby_missing == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            Writes with acks=all are waiting for a missing synchronous standby

      - alert: PgcursusOutboxWaits
        expr: pgcursus_outbox_delay_seconds > 60
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The outbox relay is more than a minute behind

      - alert: PgcursusErrors
        expr: |
          sum by (pgcursus_installation, instance) (rate(pgcursus_requests_total{outcome=~"availability|internal"}[5m]))
            > 0.01 * sum by (pgcursus_installation, instance) (rate(pgcursus_requests_total[5m])) + 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            More than 1 % of the requests to {{ $labels.instance }} fail with server-side errors

      - alert: PgcursusLoopFull
        expr: rate(pgcursus_event_loop_iteration_seconds_sum[5m]) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The event loop of {{ $labels.instance }} is busy for more than 80 % of the time

      - alert: PgcursusSlowPublish
        expr: |
          histogram_quantile(0.99, sum by (pgcursus_installation, instance, le) (
            rate(pgcursus_request_seconds_bucket{command=~"PUBLISH|TXN_PUBLISH|APPEND_STREAM|Produce"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The p99 produce latency on {{ $labels.instance }} exceeds 500 ms

      - alert: PgcursusConflicts
        expr: sum by (pgcursus_installation) (rate(pgcursus_control_retries_total[5m])) > 50
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            Control-plane transactions are retried more than 50 times a second

      - alert: PgcursusNotificationQueue
        expr: max by (pgcursus_installation) (pgcursus_notification_queue_usage) > 0.1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            PostgreSQL's notification queue is filling: a listening session is stuck in a transaction

      - alert: PgcursusNoHousekeeping
        expr: sum by (pgcursus_installation) (pgcursus_housekeeping_active) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            There is no housekeeping leader: nothing expires and retention does not run

      - alert: PgcursusInstallationsMixed
        expr: sum by (pgcursus_installation) (pgcursus_housekeeping_active) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            Brokers of several databases are monitored as one installation

      # The second condition is for a task such as retention, which runs only every five minutes: all of its steps fail.
      - alert: PgcursusHousekeepingFails
        expr: |
          sum by (pgcursus_installation, task) (rate(pgcursus_housekeeping_errors_total[15m])) > 0.02
          or sum by (pgcursus_installation, task) (rate(pgcursus_housekeeping_errors_total[15m]))
            > 0.9 * sum by (pgcursus_installation, task) (rate(pgcursus_housekeeping_steps_total[15m]))
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The housekeeping task {{ $labels.task }} keeps failing

      - alert: PgcursusStatisticsStale
        expr: min by (pgcursus_installation, statistic) (pgcursus_statistics_age_seconds) > 300
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The statistic {{ $labels.statistic }} is more than five minutes old, so its alerts may not fire

      - alert: PgcursusGroupLags
        expr: max by (pgcursus_installation, group, topic) (pgcursus_group_lag_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The consumer lag of group {{ $labels.group }} on {{ $labels.topic }} exceeds 15 minutes

      - alert: PgcursusQueueHoldsRetention
        expr: max by (pgcursus_installation, group, topic) (pgcursus_queue_hold_seconds) > 3600
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            Unsettled jobs of queue {{ $labels.group }} have held back the cleanup of {{ $labels.topic }} for an hour

      - alert: PgcursusQueueHoldsSpace
        expr: |
          max by (pgcursus_installation, group) (pgcursus_queue_held_bytes) > 1e9
            or max by (pgcursus_installation, group) (pgcursus_queue_held_bytes)
                 > on (pgcursus_installation) group_left
                   0.1 * min by (pgcursus_installation) (pgcursus_storage_max_bytes > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            Unsettled or dead jobs of queue {{ $labels.group }} keep much space from being freed

      - alert: PgcursusCompactionBacklog
        expr: max by (pgcursus_installation, topic) (pgcursus_compaction_backlog_bytes) > 1e9
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The compaction of {{ $labels.topic }} has been more than 1 GB behind for an hour

      - alert: PgcursusQueueDeadLetters
        expr: min by (pgcursus_installation, group) (pgcursus_queue_dead_letter_age_seconds) < 900
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            Jobs of queue {{ $labels.group }} have been dead-lettered in the last 15 minutes

      - alert: PgcursusPostgresqlConnections
        expr: |
          max by (pgcursus_installation) (pgcursus_postgresql_connections)
            > 0.9 * max by (pgcursus_installation) (pgcursus_postgresql_connections_max)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            PostgreSQL is close to max_connections

      - alert: PgcursusStandbyDelay
        expr: max by (pgcursus_installation) (pgcursus_standby_delay_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            A standby of PostgreSQL is more than a minute behind

      - alert: PgcursusStorageNearLimit
        expr: |
          max by (pgcursus_installation) (pgcursus_storage_bytes)
            > 0.8 * (max by (pgcursus_installation) (pgcursus_storage_max_bytes) > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            More than 80 % of max_storage_bytes is in use

      - alert: PgcursusStorageLimit
        expr: |
          max by (pgcursus_installation) (pgcursus_storage_bytes)
            > (max by (pgcursus_installation) (pgcursus_storage_max_bytes) > 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            max_storage_bytes is exceeded, and publishes are rejected

      - alert: PgcursusDiskFull
        expr: max by (pgcursus_installation) (max_over_time(pgcursus_disk_full[5m])) == 1
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The disk of PostgreSQL is full

      - alert: PgcursusUploadLag
        expr: max by (pgcursus_installation, topic) (pgcursus_remote_upload_lag_seconds) > 900
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The uploads of {{ $labels.topic }} to remote storage are more than 15 minutes behind

      - alert: PgcursusUploadErrors
        expr: |
          sum by (pgcursus_installation, instance) (
            increase(pgcursus_remote_uploads_total{outcome="failed"}[5m])) > 2
          or sum by (pgcursus_installation, instance) (
            increase(pgcursus_remote_offloads_total{outcome="failed"}[5m])) > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            Uploads from {{ $labels.instance }} to remote storage keep failing

      - alert: PgcursusRemoteObjectDamaged
        expr: >-
          sum by (pgcursus_installation) (increase(pgcursus_remote_block_loads_total{outcome="damaged"}[15m])) > 0
          or sum by (pgcursus_installation) (increase(pgcursus_remote_offloads_total{outcome="damaged"}[15m])) > 0
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            An object in remote storage is missing or corrupt

      - alert: PgcursusRemoteStoreForeign
        expr: pgcursus_remote_store_foreign == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The remote storage of {{ $labels.instance }} does not belong to its database

      - alert: PgcursusRemoteDeletionsOverdue
        expr: max by (pgcursus_installation) (pgcursus_remote_overdue_deletions) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            Retired objects have been overdue for deletion from remote storage for an hour

      - alert: PgcursusReplicationSlot
        expr: max by (pgcursus_installation) (pgcursus_replication_slot_bytes) > 10e9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            A replication slot keeps more than 10 GB of WAL, and the disk will fill

      - alert: PgcursusOldSnapshot
        expr: max by (pgcursus_installation, kind, name) (pgcursus_old_snapshot) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            An old snapshot of {{ $labels.name }} ({{ $labels.kind }}) keeps dead rows, and disk usage grows

      - alert: PgcursusCertificate
        expr: pgcursus_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            The TLS certificate of {{ $labels.instance }} expires in less than 14 days

      - alert: PgcursusConnections
        expr: pgcursus_connections > 0.9 * pgcursus_connections_max
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            {{ $labels.instance }} is close to max_client_connections

      - alert: PgcursusFailedLogins
        expr: |
          sum by (pgcursus_installation, instance) (
            increase(pgcursus_logins_total{outcome="rejected"}[5m])) > 100
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            More than 100 logins to {{ $labels.instance }} failed within five minutes

      - alert: PgcursusMemory
        expr: pgcursus_request_memory_bytes > 0.9 * pgcursus_request_memory_max_bytes
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ with $labels.pgcursus_installation }}{{ . }}: {{ end -}}
            Requests in progress on {{ $labels.instance }} take nearly all of their memory
