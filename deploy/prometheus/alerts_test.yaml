# promtool test rules alerts_test.yaml
# Every alert needs a case in which it fires, without the label pgcursus_installation. The test
# tests/platforms/test_monitoring.py repeats those cases next to a second installation.

rule_files: [alerts.yaml]
evaluation_interval: 15s

tests:
  # Retention runs every five minutes, and each of its steps fails. Compaction has failed once.
  - interval: 5m
    input_series:
      - {series: 'pgcursus_housekeeping_errors_total{instance="a", task="retention"}', values: "0+1x20"}
      - {series: 'pgcursus_housekeeping_steps_total{instance="a", task="retention"}', values: "0+1x20"}
      - {series: 'pgcursus_housekeeping_errors_total{instance="a", task="compaction"}', values: "0 1x19"}
      - {series: 'pgcursus_housekeeping_steps_total{instance="a", task="compaction"}', values: "0+1x20"}
    alert_rule_test:
      - eval_time: 50m
        alertname: PgcursusHousekeepingFails
        exp_alerts:
          - exp_labels: {severity: warning, task: retention}
            exp_annotations:
              summary: "The housekeeping task retention keeps failing"

  - interval: 15s
    input_series:
      - {series: 'up{job="pgcursus", instance="a"}', values: "1x40"}
      - {series: 'pgcursus_standby_missing{instance="a"}', values: "0x10 1x30"}
      - {series: 'pgcursus_connections{instance="a"}', values: "500x20 950x20"}
      - {series: 'pgcursus_connections_max{instance="a"}', values: "1000x40"}
      - {series: 'pgcursus_notification_queue_usage{instance="a"}', values: "0.5x40"}
      - {series: 'pgcursus_housekeeping_active{instance="a"}', values: "1x40"}
      - {series: 'pgcursus_housekeeping_active{instance="b"}', values: "0x40"}
      - {series: 'pgcursus_requests_total{instance="a", command="PUBLISH", outcome="ok"}', values: "0+970x40"}
      - {series: 'pgcursus_requests_total{instance="a", command="PUBLISH", outcome="validation"}', values: "0+500x40"}
      - {series: 'pgcursus_requests_total{instance="a", command="PUBLISH", outcome="availability"}', values: "0+30x40"}
      # Nearly idle: each failure is a large part of all requests.
      - {series: 'pgcursus_requests_total{instance="b", command="PUBLISH", outcome="internal"}', values: "0+1x40"}
      - {series: 'pgcursus_event_loop_iteration_seconds_sum{instance="a"}', values: "0+14x80"}
      - {series: 'pgcursus_event_loop_iteration_seconds_sum{instance="b"}', values: "0+5x80"}
      - {series: 'pgcursus_logins_total{instance="a", outcome="rejected"}', values: "0x10 0+10x30"}
      - {series: 'pgcursus_logins_total{instance="b", outcome="rejected"}', values: "0+1x40"}
      # Reported by the housekeeping leader, which changes during the test.
      - {series: 'pgcursus_group_lag_seconds{instance="a", group="bills", topic="orders"}', values: "900+15x20 _x60"}
      - {series: 'pgcursus_group_lag_seconds{instance="b", group="bills", topic="orders"}', values: "_x21 1215+15x59"}
      - {series: 'pgcursus_group_lag_seconds{instance="a", group="mails", topic="orders"}', values: "3x80"}
      - {series: 'pgcursus_queue_held_bytes{instance="a", group="mails"}', values: "2000000000x40"}
      - {series: 'pgcursus_queue_held_bytes{instance="a", group="small"}', values: "1x40"}
      - series: 'pgcursus_queue_hold_seconds{instance="a", group="mails", topic="orders", partition="0"}'
        values: "3500+15x40"
      - {series: 'pgcursus_queue_dead_letter_age_seconds{instance="a", group="mails"}', values: "5000x20 0+15x20"}
      - {series: 'pgcursus_postgresql_connections{instance="a"}', values: "70x20 90x20"}
      - {series: 'pgcursus_postgresql_connections_max{instance="a"}', values: "97x40"}
      - {series: 'pgcursus_standby_delay_seconds{instance="a"}', values: "0x10 90x30"}
      - {series: 'pgcursus_replication_slot_bytes{instance="a"}', values: "1e9x10 11e9x60"}
      - {series: 'pgcursus_old_snapshot{instance="a", kind="session", name="backup"}', values: "_x10 1x60"}
      - {series: 'pgcursus_tls_certificate_expiry_timestamp_seconds{instance="a"}', values: "1209700x40"}
      - {series: 'pgcursus_request_memory_bytes{instance="a"}', values: "95x40"}
      - {series: 'pgcursus_request_memory_max_bytes{instance="a"}', values: "100x40"}
    alert_rule_test:
      - {eval_time: 2m, alertname: PgcursusFailedLogins, exp_alerts: []}
      - eval_time: 9m
        alertname: PgcursusFailedLogins
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "More than 100 logins to a failed within five minutes"
      - {eval_time: 2m, alertname: PgcursusStandbyMissing, exp_alerts: []}
      - eval_time: 5m
        alertname: PgcursusStandbyMissing
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "Writes with acks=all are waiting for a missing synchronous standby"
      - {eval_time: 4m, alertname: PgcursusGroupLags, exp_alerts: []}
      - eval_time: 8m
        alertname: PgcursusGroupLags
        exp_alerts:
          - exp_labels: {severity: warning, group: bills, topic: orders}
            exp_annotations:
              summary: "The consumer lag of group bills on orders exceeds 15 minutes"
      - {eval_time: 1m, alertname: PgcursusQueueHoldsRetention, exp_alerts: []}
      - eval_time: 8m
        alertname: PgcursusQueueHoldsRetention
        exp_alerts:
          - exp_labels: {severity: warning, group: mails, topic: orders}
            exp_annotations:
              summary: "Unsettled jobs of queue mails have held back the cleanup of orders for an hour"
      - {eval_time: 4m, alertname: PgcursusQueueHoldsSpace, exp_alerts: []}
      - eval_time: 8m
        alertname: PgcursusQueueHoldsSpace
        exp_alerts:
          - exp_labels: {severity: warning, group: mails}
            exp_annotations:
              summary: "Unsettled or dead jobs of queue mails keep much space from being freed"
      - {eval_time: 4m, alertname: PgcursusQueueDeadLetters, exp_alerts: []}
      - eval_time: 8m
        alertname: PgcursusQueueDeadLetters
        exp_alerts:
          - exp_labels: {severity: warning, group: mails}
            exp_annotations:
              summary: "Jobs of queue mails have been dead-lettered in the last 15 minutes"
      - {eval_time: 5m, alertname: PgcursusPostgresqlConnections, exp_alerts: []}
      - eval_time: 8m
        alertname: PgcursusPostgresqlConnections
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "PostgreSQL is close to max_connections"
      - {eval_time: 5m, alertname: PgcursusStandbyDelay, exp_alerts: []}
      - eval_time: 8m
        alertname: PgcursusStandbyDelay
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "A standby of PostgreSQL is more than a minute behind"
      - {eval_time: 10m, alertname: PgcursusReplicationSlot, exp_alerts: []}
      - eval_time: 13m
        alertname: PgcursusReplicationSlot
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "A replication slot keeps more than 10 GB of WAL, and the disk will fill"
      - {eval_time: 10m, alertname: PgcursusOldSnapshot, exp_alerts: []}
      - eval_time: 13m
        alertname: PgcursusOldSnapshot
        exp_alerts:
          - exp_labels: {severity: warning, kind: session, name: backup}
            exp_annotations:
              summary: "An old snapshot of backup (session) keeps dead rows, and disk usage grows"
      - {eval_time: 1m, alertname: PgcursusCertificate, exp_alerts: []}
      - eval_time: 3m
        alertname: PgcursusCertificate
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The TLS certificate of a expires in less than 14 days"
      - eval_time: 6m
        alertname: PgcursusMemory
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "Requests in progress on a take nearly all of their memory"
      - {eval_time: 5m, alertname: PgcursusConnections, exp_alerts: []}
      - eval_time: 8m
        alertname: PgcursusConnections
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "a is close to max_client_connections"
      - eval_time: 8m
        alertname: PgcursusNotificationQueue
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "PostgreSQL's notification queue is filling: a listening session is stuck in a transaction"
      - eval_time: 9m
        alertname: PgcursusErrors
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "More than 1 % of the requests to a fail with server-side errors"
      - eval_time: 16m
        alertname: PgcursusLoopFull
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The event loop of a is busy for more than 80 % of the time"
      - {eval_time: 9m, alertname: PgcursusNoHousekeeping, exp_alerts: []}
      - {eval_time: 9m, alertname: PgcursusAllDown, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'pgcursus_statistics_age_seconds{instance="a", statistic="lag"}', values: "0+60x10"}
      - {series: 'pgcursus_statistics_age_seconds{instance="a", statistic="server"}', values: "15x10"}
    alert_rule_test:
      - {eval_time: 7m, alertname: PgcursusStatisticsStale, exp_alerts: []}
      - eval_time: 9m
        alertname: PgcursusStatisticsStale
        exp_alerts:
          - exp_labels: {severity: warning, statistic: lag}
            exp_annotations:
              summary: "The statistic lag is more than five minutes old, so its alerts may not fire"
  - interval: 15s
    input_series: []
    alert_rule_test:
      - eval_time: 2m
        alertname: PgcursusAllDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "No broker can be scraped"
  - interval: 1m
    input_series:
      - {series: 'pgcursus_storage_bytes{instance="a"}', values: "50x9 90x9 110x9 10x9 500x19"}
      - {series: 'pgcursus_storage_max_bytes{instance="a"}', values: "100x39 0x19"}
      - {series: 'pgcursus_disk_full{instance="a"}', values: "0x39 1 0x18"}
    alert_rule_test:
      - {eval_time: 9m, alertname: PgcursusStorageNearLimit, exp_alerts: []}
      - eval_time: 17m
        alertname: PgcursusStorageNearLimit
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "More than 80 % of max_storage_bytes is in use"
      - {eval_time: 19m, alertname: PgcursusStorageLimit, exp_alerts: []}
      - eval_time: 22m
        alertname: PgcursusStorageLimit
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "max_storage_bytes is exceeded, and publishes are rejected"
      - {eval_time: 39m, alertname: PgcursusDiskFull, exp_alerts: []}
      - eval_time: 42m
        alertname: PgcursusDiskFull
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "The disk of PostgreSQL is full"
      # From 40m on there is no limit.
      - {eval_time: 55m, alertname: PgcursusStorageNearLimit, exp_alerts: []}
      - {eval_time: 55m, alertname: PgcursusStorageLimit, exp_alerts: []}
      - {eval_time: 55m, alertname: PgcursusDiskFull, exp_alerts: []}
  - interval: 1m
    input_series:
      - {series: 'pgcursus_remote_upload_lag_seconds{instance="a", topic="orders"}', values: "0+60x70"}
      # A segment that was closed long after its last append, and then uploaded.
      - {series: 'pgcursus_remote_upload_lag_seconds{instance="a", topic="idle"}', values: "0x33 86400 0x35"}
      - {series: 'pgcursus_remote_uploads_total{instance="a", outcome="failed"}', values: "0+2x70"}
      - {series: 'pgcursus_remote_uploads_total{instance="b", outcome="failed"}', values: "0x5 9x64"}
      - {series: 'pgcursus_remote_uploads_total{instance="b", outcome="stored"}', values: "0+9x70"}
      - {series: 'pgcursus_remote_block_loads_total{instance="a", outcome="damaged"}', values: "0x10 1x59"}
      - {series: 'pgcursus_remote_block_loads_total{instance="a", outcome="unavailable"}', values: "0+1x70"}
      - {series: 'pgcursus_remote_store_foreign{instance="a"}', values: "0x10 1x59"}
      - {series: 'pgcursus_remote_overdue_deletions{instance="a"}', values: "0x4 3x65"}
    alert_rule_test:
      - {eval_time: 25m, alertname: PgcursusUploadLag, exp_alerts: []}
      - eval_time: 34m
        alertname: PgcursusUploadLag
        exp_alerts:
          - exp_labels: {severity: warning, topic: orders}
            exp_annotations:
              summary: "The uploads of orders to remote storage are more than 15 minutes behind"
      - {eval_time: 8m, alertname: PgcursusUploadErrors, exp_alerts: []}
      - eval_time: 17m
        alertname: PgcursusUploadErrors
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "Uploads from a to remote storage keep failing"
      - {eval_time: 10m, alertname: PgcursusRemoteObjectDamaged, exp_alerts: []}
      - eval_time: 12m
        alertname: PgcursusRemoteObjectDamaged
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "An object in remote storage is missing or corrupt"
      - {eval_time: 10m, alertname: PgcursusRemoteStoreForeign, exp_alerts: []}
      - eval_time: 13m
        alertname: PgcursusRemoteStoreForeign
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "The remote storage of a does not belong to its database"
      - {eval_time: 60m, alertname: PgcursusRemoteDeletionsOverdue, exp_alerts: []}
      - eval_time: 67m
        alertname: PgcursusRemoteDeletionsOverdue
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "Retired objects have been overdue for deletion from remote storage for an hour"
  - interval: 1m
    input_series:
      - {series: 'up{job="pgcursus", instance="a"}', values: "1x4 0x35"}
      - {series: 'up{job="pgcursus", instance="b"}', values: "1x9 0x30"}
      - {series: 'pgcursus_database_ready{instance="a"}', values: "1x4 0x35"}
      - {series: 'pgcursus_outbox_delay_seconds{instance="a"}', values: "0+20x40"}
      - {series: 'pgcursus_request_seconds_bucket{instance="a", command="Produce", le="0.5"}', values: "0+90x40"}
      - {series: 'pgcursus_request_seconds_bucket{instance="a", command="Produce", le="1"}', values: "0+100x40"}
      - {series: 'pgcursus_request_seconds_bucket{instance="a", command="Produce", le="+Inf"}', values: "0+100x40"}
      - {series: 'pgcursus_control_retries_total{instance="a"}', values: "0+1800x40"}
      - {series: 'pgcursus_control_retries_total{instance="b"}', values: "0+1800x40"}
      - {series: 'pgcursus_housekeeping_active{instance="a"}', values: "0x9 1x30"}
      - {series: 'pgcursus_housekeeping_active{instance="b"}', values: "0x19 1x20"}
      - {series: 'pgcursus_housekeeping_errors_total{instance="a", task="retention"}', values: "0+30x40"}
      - {series: 'pgcursus_remote_offloads_total{instance="a", outcome="failed"}', values: "0+2x40"}
      - {series: 'pgcursus_remote_offloads_total{instance="a", outcome="damaged"}', values: "0x10 1x29"}
    alert_rule_test:
      - {eval_time: 4m, alertname: PgcursusDown, exp_alerts: []}
      - eval_time: 8m
        alertname: PgcursusDown
        exp_alerts:
          - exp_labels: {severity: warning, job: pgcursus, instance: a}
            exp_annotations:
              summary: "The broker a cannot be scraped"
      - {eval_time: 8m, alertname: PgcursusAllDown, exp_alerts: []}
      - eval_time: 12m
        alertname: PgcursusAllDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "No broker can be scraped"
      - {eval_time: 4m, alertname: PgcursusDatabaseUnavailable, exp_alerts: []}
      - eval_time: 7m
        alertname: PgcursusDatabaseUnavailable
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations:
              summary: "The broker a has lost a connection to PostgreSQL"
      - {eval_time: 2m, alertname: PgcursusOutboxWaits, exp_alerts: []}
      - eval_time: 5m
        alertname: PgcursusOutboxWaits
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The outbox relay is more than a minute behind"
      - eval_time: 15m
        alertname: PgcursusSlowPublish
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "The p99 produce latency on a exceeds 500 ms"
      - eval_time: 18m
        alertname: PgcursusConflicts
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "Control-plane transactions are retried more than 50 times a second"
      - eval_time: 7m
        alertname: PgcursusNoHousekeeping
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "There is no housekeeping leader: nothing expires and retention does not run"
      - {eval_time: 25m, alertname: PgcursusInstallationsMixed, exp_alerts: []}
      - eval_time: 37m
        alertname: PgcursusInstallationsMixed
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "Brokers of several databases are monitored as one installation"
      - eval_time: 38m
        alertname: PgcursusHousekeepingFails
        exp_alerts:
          - exp_labels: {severity: warning, task: retention}
            exp_annotations:
              summary: "The housekeeping task retention keeps failing"
      - eval_time: 17m
        alertname: PgcursusUploadErrors
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: "Uploads from a to remote storage keep failing"
      - eval_time: 12m
        alertname: PgcursusRemoteObjectDamaged
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "An object in remote storage is missing or corrupt"
  - name: two installations in one job
    interval: 1m
    input_series:
      - {series: 'up{job="pgcursus", pgcursus_installation="production", instance="a"}', values: "0x15"}
      - {series: 'up{job="pgcursus", pgcursus_installation="staging", instance="b"}', values: "1x15"}
      - {series: 'pgcursus_storage_bytes{pgcursus_installation="small", instance="c"}', values: "11e9x15"}
      - {series: 'pgcursus_storage_max_bytes{pgcursus_installation="small", instance="c"}', values: "10e9x15"}
      - {series: 'pgcursus_storage_bytes{pgcursus_installation="staging", instance="b"}', values: "50e9x15"}
      - {series: 'pgcursus_storage_max_bytes{pgcursus_installation="staging", instance="b"}', values: "400e9x15"}
    alert_rule_test:
      - eval_time: 10m
        alertname: PgcursusAllDown
        exp_alerts:
          - exp_labels: {severity: critical, pgcursus_installation: production}
            exp_annotations:
              summary: "production: No broker can be scraped"
      - eval_time: 10m
        alertname: PgcursusStorageLimit
        exp_alerts:
          - exp_labels: {severity: critical, pgcursus_installation: small}
            exp_annotations:
              summary: "small: max_storage_bytes is exceeded, and publishes are rejected"
  - name: two installations in jobs of other names, and a target that is not a broker
    interval: 1m
    input_series:
      - {series: 'up{job="events", pgcursus_installation="production", instance="a"}', values: "1x5 0x10"}
      - {series: 'up{job="trials", pgcursus_installation="staging", instance="b"}', values: "1x15"}
      - {series: 'up{job="node", instance="c"}', values: "0x15"}
    alert_rule_test:
      - {eval_time: 4m, alertname: PgcursusAllDown, exp_alerts: []}
      - {eval_time: 4m, alertname: PgcursusDown, exp_alerts: []}
      - eval_time: 10m
        alertname: PgcursusAllDown
        exp_alerts:
          - exp_labels: {severity: critical, pgcursus_installation: production}
            exp_annotations:
              summary: "production: No broker can be scraped"
      - eval_time: 10m
        alertname: PgcursusDown
        exp_alerts:
          - exp_labels: {severity: warning, job: events, pgcursus_installation: production, instance: a}
            exp_annotations:
              summary: "production: The broker a cannot be scraped"
  - name: service discovery loses all targets of an installation, and later finds a new one
    interval: 1m
    input_series:
      - {series: 'up{job="pgcursus", pgcursus_installation="production", instance="a"}', values: "1x5 stale"}
      - {series: 'up{job="pgcursus", pgcursus_installation="production", instance="c"}', values: "_x30 1x10"}
      - {series: 'up{job="pgcursus", pgcursus_installation="staging", instance="b"}', values: "1x40"}
    alert_rule_test:
      - {eval_time: 4m, alertname: PgcursusAllDown, exp_alerts: []}
      - eval_time: 8m
        alertname: PgcursusAllDown
        exp_alerts:
          - exp_labels: {severity: critical, pgcursus_installation: production}
            exp_annotations:
              summary: "production: No broker can be scraped"
      - eval_time: 28m
        alertname: PgcursusAllDown
        exp_alerts:
          - exp_labels: {severity: critical, pgcursus_installation: production}
            exp_annotations:
              summary: "production: No broker can be scraped"
      - {eval_time: 32m, alertname: PgcursusAllDown, exp_alerts: []}
      - {eval_time: 32m, alertname: PgcursusDown, exp_alerts: []}
  - name: service discovery loses all targets of the only installation
    interval: 1m
    input_series:
      - {series: 'up{job="pgcursus", pgcursus_installation="production", instance="a"}', values: "1x5 stale"}
    alert_rule_test:
      - eval_time: 8m
        alertname: PgcursusAllDown
        exp_alerts:
          - exp_labels: {severity: critical, pgcursus_installation: production}
            exp_annotations:
              summary: "production: No broker can be scraped"
  - name: an installation gets its label
    interval: 1m
    input_series:
      - {series: 'up{job="pgcursus", instance="a"}', values: "1x5 stale"}
      - {series: 'up{job="pgcursus", pgcursus_installation="production", instance="a"}', values: "_x6 1x10"}
    alert_rule_test:
      - {eval_time: 10m, alertname: PgcursusAllDown, exp_alerts: []}
  - name: a compaction backlog
    interval: 1m
    input_series:
      # The housekeeping leader changes during the test. The backlog of `prices` ends after each segment.
      - {series: 'pgcursus_compaction_backlog_bytes{instance="a", topic="stock"}', values: "0x4 2e9x25 _x40"}
      - {series: 'pgcursus_compaction_backlog_bytes{instance="b", topic="stock"}', values: "_x31 3e9x39"}
      - {series: 'pgcursus_compaction_backlog_bytes{instance="a", topic="prices"}', values: "2e9x29 0x9 2e9x30"}
    alert_rule_test:
      - {eval_time: 60m, alertname: PgcursusCompactionBacklog, exp_alerts: []}
      - eval_time: 68m
        alertname: PgcursusCompactionBacklog
        exp_alerts:
          - exp_labels: {severity: warning, topic: stock}
            exp_annotations:
              summary: "The compaction of stock has been more than 1 GB behind for an hour"
