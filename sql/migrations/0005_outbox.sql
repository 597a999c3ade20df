-- The transactional outbox (docs/guides/sql.md#publish-in-a-transaction).
--
-- Applications call publish() in their own transactions, which may be long and commit in any order,
-- so publish() must not take a lock that other sessions wait for. It only inserts into the outbox.
-- The relay then deletes committed rows and appends them to the log in one transaction.

-- The outbox: published records that are not in the log yet. A row lives for milliseconds, so the
-- table is vacuumed eagerly. VACUUM does not truncate it, because that would block publishers.
CREATE TABLE pgcursus_internal.outbox_records (
  -- The order of publish() calls. The sequence must not cache values.
  id                bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  xid               xid8        NOT NULL,     -- The publishing transaction.
  log_id            bigint      NOT NULL,     -- Log ID.
  partition         int         NOT NULL,     -- Partition number.
  byte_count        int         NOT NULL,     -- Size of the record.
  -- The relay could not append to the partition and retries it separately.
  is_held           boolean     NOT NULL DEFAULT false,
  created_at        bigint,                   -- Record timestamp in Unix milliseconds.
  key               bytea,                    -- Record key.
  payload           bytea,                    -- Record value. NULL: a tombstone.
  event_type        text,                     -- Event type.
  metadata          text,                     -- Event metadata.
  headers           bytea,                    -- Encoded as in record_batches.
  idempotency_key   text        COLLATE "C",  -- See published_keys.
  -- When it was published.
  staged_at         timestamptz NOT NULL DEFAULT statement_timestamp(),
  -- Topic name for log messages, because the log may no longer belong to a topic.
  topic             text        COLLATE "C",
  key_state_id      bytea,                    -- See outbox_key_states.
  schema_version    bigint,                   -- Dead letters only: copied from the original record.
  aggregate_version bigint,                   -- Dead letters only.
  event_id          text,                     -- Dead letters only.
  payload_digest    text,                     -- Dead letters only.
  -- Its id in delayed_records, which publish() returned. NULL: publish() returned id.
  delayed_id        bigint
) WITH (vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000,
        autovacuum_vacuum_cost_delay = 0, autovacuum_vacuum_insert_threshold = -1, toast.vacuum_truncate = off,
        toast.autovacuum_vacuum_scale_factor = 0, toast.autovacuum_vacuum_threshold = 10000,
        toast.autovacuum_vacuum_cost_delay = 0);
ALTER TABLE pgcursus_internal.outbox_records ALTER payload SET STORAGE EXTERNAL;
CREATE INDEX outbox_records_held ON pgcursus_internal.outbox_records (log_id, partition, id) WHERE is_held;
CREATE INDEX outbox_records_delayed_id ON pgcursus_internal.outbox_records (delayed_id) WHERE delayed_id IS NOT NULL;
CREATE INDEX outbox_records_xid ON pgcursus_internal.outbox_records (xid) WHERE NOT is_held;
CREATE INDEX outbox_records_partition ON pgcursus_internal.outbox_records (log_id, partition, xid) WHERE partition >= 0;

-- A partition whose outbox records wait for relay_held_records().
CREATE TYPE pgcursus_internal.outbox_hold AS (
  log_id    bigint,
  partition int,
  first_id  bigint  -- None of its held or skipped records has a smaller ID.
);

-- The relay's progress: it has processed the outbox rows that are visible in `seen` and have an id
-- up to `position`. Each step inserts a row and deletes the previous one.
CREATE TABLE pgcursus_internal.outbox_progress (
  -- The greatest is current.
  id                bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  -- Snapshot of the last step.
  seen              pg_snapshot NOT NULL,
  -- The greatest ID that has been processed. Lower during a backlog, which is processed in ID order.
  "position"        bigint      NOT NULL,
  -- Start time of the server that took the snapshot, which is not valid after a restart.
  server_started_at timestamptz NOT NULL DEFAULT '-infinity',
  -- NULL if all rows that are visible in `seen` have been processed; otherwise the last snapshot for which that was
  -- true.
  backlog_since     pg_snapshot,
  -- The partitions with held or skipped records, in order.
  holds             pgcursus_internal.outbox_hold[] NOT NULL DEFAULT '{}'
);

-- Outbox records that the relay could not mark as held, because flush_outbox() had locked them or an idempotency key.
-- That transaction may still roll back. They count as held until relay_held_records() has the partition's lock.
CREATE TABLE pgcursus_internal.skipped_outbox_records (
  log_id    bigint NOT NULL,  -- Log ID.
  partition int    NOT NULL,  -- Partition number.
  id        bigint NOT NULL,  -- See outbox_records.
  PRIMARY KEY (log_id, partition, id)
) WITH (vacuum_truncate = off);

-- 1 while the relay is idle and needs a notification, 0 while it polls. A sequence is visible at
-- once from any snapshot.
CREATE SEQUENCE pgcursus_internal.outbox_relay_idle MINVALUE 0 MAXVALUE 1 START 0;

-- 1 if publishers notify a caller of maintain(), 0 if they notify the brokers.
CREATE SEQUENCE pgcursus_internal.outbox_relay_is_stand_in MINVALUE 0 MAXVALUE 1 START 0;

-- The IDs that publish() returned, for the records that are in the log. A row has consecutive
-- offsets whose IDs differ only in their last 8 bits, so max_id locates an ID within 256 rows.
CREATE TABLE pgcursus_internal.record_ids (
  log_id      bigint   NOT NULL,  -- Log ID.
  base_offset bigint   NOT NULL,  -- Offset of the first record.
  max_id      bigint   NOT NULL,  -- The greatest of ids.
  partition   int      NOT NULL,  -- Partition number.
  ids         bigint[] NOT NULL,  -- One for each record.
  PRIMARY KEY (log_id, partition, base_offset)
) WITH (toast_tuple_target = 4096);
CREATE INDEX record_ids_max_id ON pgcursus_internal.record_ids (max_id);

-- Published records that will never enter the log, for one day; see publish_status().
CREATE TABLE pgcursus_internal.dropped_records (
  id           bigint      NOT NULL,                -- The result of publish().
  log_id       bigint      NOT NULL,                -- Log ID.
  duplicate_of bigint,                              -- The record that has its idempotency key. NULL: cancelled.
  dropped_at   timestamptz NOT NULL DEFAULT now(),  -- Expiry counts from here.
  PRIMARY KEY (log_id, id)
);
CREATE INDEX dropped_records_dropped_at ON pgcursus_internal.dropped_records (dropped_at);

-- Idempotency keys of recently published records.
CREATE TABLE pgcursus_internal.published_keys (
  log_id          bigint      NOT NULL,                            -- Log ID.
  idempotency_key text        COLLATE "C" NOT NULL,                -- As passed to publish().
  record_id       bigint      NOT NULL,                            -- The ID that publish() returned for the record.
  published_at    timestamptz NOT NULL DEFAULT clock_timestamp(),  -- Expiry counts from here.
  PRIMARY KEY (log_id, idempotency_key)
);
CREATE INDEX published_keys_published_at ON pgcursus_internal.published_keys (published_at);
CREATE INDEX published_keys_record_id ON pgcursus_internal.published_keys (record_id);  -- for forget_job_states()

-- The records that a transaction has published for each key of an outbox() table; see
-- enqueue_row_change(). Only that transaction uses the row, and the relay deletes it with the key's
-- records.
CREATE UNLOGGED TABLE pgcursus_internal.outbox_key_states (
  id           bytea   PRIMARY KEY,             -- Hash of the transaction, table, log and key.
  versions     jsonb   NOT NULL DEFAULT '{}',   -- Row versions seen for the key.
  last_id      bigint  NOT NULL DEFAULT 0,      -- The key's last record in outbox_records.
  is_tombstone boolean NOT NULL DEFAULT false,  -- Whether that record is a tombstone.
  -- A copy of the live row's record, published again if last_id belongs to a removed row version.
  repeat_id    bigint
) WITH (vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0,
        autovacuum_vacuum_threshold = 10000, autovacuum_vacuum_cost_delay = 0,
        autovacuum_vacuum_insert_threshold = -1, fillfactor = 80);

-- Delayed delivery (docs/guides/queues.md#send-a-message-later): records that are not due yet. The relay moves
-- them to the outbox in deliver_due_records(). Other publishes never touch this table.
CREATE TABLE pgcursus_internal.delayed_records (
  -- From the sequence of outbox_records, so that publish() returns one series of numbers.
  id                bigint      PRIMARY KEY DEFAULT nextval('pgcursus_internal.outbox_records_id_seq'),
  deliver_at        timestamptz NOT NULL,     -- When it is due.
  xid               xid8        NOT NULL DEFAULT pg_current_xact_id(),  -- The publishing transaction.
  staged_at         timestamptz NOT NULL DEFAULT statement_timestamp(),  -- When it was published.
  log_id            bigint      NOT NULL,     -- Log ID.
  partition         int         NOT NULL,     -- Partition number.
  byte_count        int         NOT NULL,     -- Size of the record.
  created_at        bigint,                   -- Record timestamp in Unix milliseconds.
  topic             text        COLLATE "C" NOT NULL,  -- As in outbox_records.
  key               bytea,                    -- Record key.
  payload           bytea,                    -- Record value. NULL: a tombstone.
  event_type        text,                     -- Event type.
  metadata          text,                     -- Event metadata.
  headers           bytea,                    -- Encoded as in record_batches.
  idempotency_key   text        COLLATE "C",  -- Checked when the record is due.
  schema_version    bigint,                   -- Event schema version.
  aggregate_version bigint,                   -- Version within an event stream.
  event_id          text,                     -- Event ID.
  payload_digest    text                      -- Payload digest.
) WITH (vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 10000);
CREATE INDEX delayed_records_due ON pgcursus_internal.delayed_records (deliver_at, id) WHERE byte_count >= 0;
CREATE INDEX delayed_records_log ON pgcursus_internal.delayed_records (log_id, deliver_at) WHERE partition >= 0;
CREATE INDEX delayed_records_key ON pgcursus_internal.delayed_records (log_id, sha256(key), deliver_at) WHERE key IS NOT NULL;
CREATE INDEX delayed_records_idempotency_key ON pgcursus_internal.delayed_records (log_id, idempotency_key, deliver_at)
 WHERE idempotency_key IS NOT NULL;

-- Changes in the number of a log's delayed records. Publishers must not wait for each other on a
-- counter, so they insert here, and the relay adds the rows to delayed_counts.
CREATE TABLE pgcursus_internal.delayed_count_changes (
  id     bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,  -- Insertion order.
  log_id bigint      NOT NULL,                                  -- Log ID.
  change int         NOT NULL,                                  -- Negative for removed records.
  xid    xid8        NOT NULL DEFAULT pg_current_xact_id(),     -- The inserting transaction.
  -- The earliest due time of the added records, or that of a changed schedule. NULL for removed records.
  due_at timestamptz
) WITH (vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000,
        autovacuum_vacuum_cost_delay = 0);
CREATE INDEX delayed_count_changes_xid ON pgcursus_internal.delayed_count_changes (xid);

-- The number of delayed records of each log, apart from delayed_count_changes. Rows are inserted and
-- deleted, never updated, so an old snapshot does not slow down the lookup.
CREATE TABLE pgcursus_internal.delayed_counts (
  log_id       bigint NOT NULL,  -- Log ID.
  version      bigint NOT NULL,  -- The greatest is current.
  record_count bigint NOT NULL,  -- Number of records.
  PRIMARY KEY (log_id, version)
);

-- The progress of deliver_due_records(). Each change inserts a row and deletes the previous one. No delayed record or
-- schedule is due before the floor, unless a row of delayed_count_changes announces it.
CREATE TABLE pgcursus_internal.delivery_progress (
  version  bigint PRIMARY KEY,                         -- The greatest is current.
  horizon  pgcursus_internal.commit_horizon NOT NULL,  -- All rows of delayed_count_changes are beyond it.
  floor_at timestamptz NOT NULL,                       -- The floor: a due time.
  floor_id bigint NOT NULL                             -- The lowest ID of a record that may be due at that time.
) WITH (vacuum_truncate = off);

-- The schedules. The relay advances a row and inserts the run into the outbox in one transaction; see
-- run_schedule().
CREATE TABLE pgcursus_internal.schedule_definitions (
  name        text        COLLATE "C" PRIMARY KEY,  -- As passed to schedule().
  -- The topic that receives the runs.
  topic_id    bigint      NOT NULL REFERENCES pgcursus_internal.topic_definitions(topic_id) ON DELETE CASCADE,
  cron        text        NOT NULL,                 -- The cron expression.
  time_zone   text        NOT NULL,                 -- The zone in which it is evaluated.
  key         bytea,                                -- Record key.
  payload     bytea,                                -- Record value. NULL: a tombstone.
  event_type  text,                                 -- Event type.
  headers     jsonb,                                -- As passed to schedule().
  -- The roles of the last caller of schedule(). These are names, as in ACLs, so that they survive a dump.
  roles       name[]      NOT NULL CHECK (cardinality(roles) > 0),
  next_run_at timestamptz NOT NULL,                 -- The first run that is neither published nor counted as missed.
  -- When the relay processes the row: next_run_at, or the retry of an error.
  due_at      timestamptz NOT NULL,
  last_run_at timestamptz,                          -- The scheduled time of the last published run.
  last_id     bigint,                               -- That run's id in outbox_records.
  missed_runs bigint      NOT NULL DEFAULT 0,       -- Runs that were skipped because a later one was due.
  error       text,                                 -- Why the run at next_run_at could not be published.
  planned_at  timestamptz NOT NULL DEFAULT now()    -- The time from which due_at was computed; see wake_schedules().
);
CREATE INDEX schedule_definitions_due ON pgcursus_internal.schedule_definitions (due_at);
CREATE INDEX schedule_definitions_planned ON pgcursus_internal.schedule_definitions (planned_at);

-- A cron expression, as parse_cron() returns it. The arrays are sorted.
CREATE TYPE pgcursus_internal.cron_fields AS (
  minutes       int[],   -- 0 to 59.
  hours         int[],   -- 0 to 23.
  days          int[],   -- 1 to 31.
  months        int[],   -- 1 to 12.
  weekdays      int[],   -- 0 (Sunday) to 6.
  is_either_day boolean  -- A date matches if its day or its weekday does. Otherwise both must.
);

-- The caller of maintain() that stands in for a broker, and its schedule. There is at most one row, and none after a
-- crash or a failover. The relay's advisory lock protects it.
CREATE UNLOGGED TABLE pgcursus_internal.stand_in_leases (
  -- Each change increments it, so a lookup in descending order skips the rows that an old snapshot keeps.
  version           bigint      PRIMARY KEY,
  worker            text        NOT NULL,                -- The holder, as passed to maintain().
  expires_at        timestamptz NOT NULL DEFAULT now(),  -- The end of the lease.
  poll_at           timestamptz NOT NULL DEFAULT now(),  -- After a failure, the outbox is not polled earlier.
  skips_poll        boolean     NOT NULL DEFAULT false,  -- The next call belongs to another step.
  has_backlog       boolean     NOT NULL DEFAULT false,  -- The next poll will find records.
  deliver_at        timestamptz NOT NULL DEFAULT now(),  -- When deliver_due_records() is due.
  check_at          timestamptz NOT NULL DEFAULT now(),  -- When check_outbox_delay() is due.
  held_at           timestamptz DEFAULT now(),           -- When relay_held_records() is due. NULL: no records are held.
  held_log_id       bigint      NOT NULL DEFAULT 0,      -- The log of its last call.
  held_partition    int         NOT NULL DEFAULT 0,      -- The partition of its last call.
  unnotified_topics text[],                              -- Topics whose listeners the next call notifies.
  last_record_id    bigint,                              -- The value of outbox_records_id_seq at published_at.
  -- Since when published records are counted. It is at most a second before the last one.
  published_at      timestamptz NOT NULL DEFAULT now(),
  write_count       bigint,                              -- The last result of count_unnotified_writes().
  task              text,                                -- The next housekeeping task. NULL: it has to be chosen.
  task_at           timestamptz NOT NULL DEFAULT now(),  -- When that is due.
  -- When the rate of publishing was last too high for notifications.
  busy_at           timestamptz NOT NULL DEFAULT '-infinity'
) WITH (vacuum_truncate = off, autovacuum_vacuum_threshold = 1000);

-- The housekeeping schedule of the holder of stand_in_leases.
CREATE UNLOGGED TABLE pgcursus_internal.stand_in_tasks (
  name        text        COLLATE "C" PRIMARY KEY,  -- As in housekeeping_tasks().
  due_at      timestamptz NOT NULL DEFAULT now(),   -- When the next step is due.
  idle_due_at timestamptz NOT NULL DEFAULT now(),   -- Applies instead until something is written.
  state       text        NOT NULL DEFAULT ''       -- The value of the task's state_setting.
) WITH (fillfactor = 50, vacuum_truncate = off);

-- A record, as pending_records() returns it.
CREATE TYPE pgcursus.pending_record AS (
  topic           text,
  -- The number that publish() returned.
  id              bigint,
  partition       int,
  key             bytea,
  payload         bytea,
  -- As passed to publish() in created_at. NULL: the record will get its append time.
  "timestamp"     timestamptz,
  event_type      text,
  metadata        text,
  headers         jsonb,
  idempotency_key text,
  -- When a delayed record is due. NULL: the record is not delayed.
  deliver_at      timestamptz,
  -- The payload as text; NULL if it is not UTF-8 text.
  payload_text    text,
  -- The payload as jsonb; NULL if it is not valid JSON.
  payload_json    jsonb,
  -- The key as text; NULL if it is not UTF-8 text.
  key_text        text
);

-- The result of publish_status().
CREATE TYPE pgcursus.publish_state AS (
  -- delayed, pending, appended, duplicate, cancelled or unknown.
  state        text,
  partition    int,
  -- NULL unless the record is appended.
  "offset"     bigint,
  -- When a delayed record is due.
  deliver_at   timestamptz,
  -- The ID of the record that has its idempotency key.
  duplicate_of bigint
);

-- The result of relaying the outbox records of one partition.
CREATE TYPE pgcursus_internal.relay_result AS (
  log_id          bigint,
  partition       int,
  end_offset      bigint,   -- New log end offset. NULL: nothing was appended.
  record_count    int,      -- Records appended.
  is_held         boolean,  -- Records remain in the outbox for relay_held_records().
  more            boolean,  -- More records can be relayed immediately.
  topic           text,
  dropped_count   int,      -- Records dropped because the topic was truncated or deleted.
  duplicate_count int,      -- Records dropped by idempotency key, in a row without a partition.
  rejection       text
);
