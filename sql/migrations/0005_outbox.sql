-- The transactional outbox (docs/guides/outbox.md).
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
  staged_at         timestamptz NOT NULL DEFAULT statement_timestamp(),  -- When it was published.
  -- Topic name for log messages, because the log may no longer belong to a topic.
  topic             text        COLLATE "C",
  key_state_id      bytea,                    -- See outbox_key_states.
  schema_version    bigint,                   -- Dead letters only: copied from the original record.
  aggregate_version bigint,                   -- Dead letters only.
  event_id          text,                     -- Dead letters only.
  payload_digest    text                      -- Dead letters only.
) WITH (vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0,
        autovacuum_vacuum_threshold = 10000, autovacuum_vacuum_cost_delay = 0,
        autovacuum_vacuum_insert_threshold = -1,
        toast.vacuum_truncate = off, toast.autovacuum_vacuum_scale_factor = 0,
        toast.autovacuum_vacuum_threshold = 10000, toast.autovacuum_vacuum_cost_delay = 0);
CREATE INDEX outbox_records_xid ON pgcursus_internal.outbox_records (xid);
CREATE INDEX outbox_records_held ON pgcursus_internal.outbox_records (log_id, partition, id) WHERE is_held;

-- Payloads are compressed once, in the log.
ALTER TABLE pgcursus_internal.outbox_records ALTER payload SET STORAGE EXTERNAL;

-- The relay's progress: it has processed the outbox rows that are visible in `seen` and have an id
-- up to `position`. Each step inserts a row and deletes the previous one.
CREATE TABLE pgcursus_internal.outbox_progress (
  -- The greatest is current.
  id                bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  -- System identifier of the server that took the snapshot.
  system_id         bigint      NOT NULL,
  -- Snapshot of the last step.
  seen              pg_snapshot NOT NULL,
  -- The greatest bigint, unless there is a backlog.
  position          bigint      NOT NULL,
  -- Start time of that server. The snapshot is not valid after a restart.
  server_started_at timestamptz NOT NULL DEFAULT '-infinity'
);
INSERT INTO pgcursus_internal.outbox_progress (system_id, seen, position)
VALUES (0, pg_current_snapshot(), 0);

-- 1 while the relay is idle and needs a notification, 0 while it polls. A sequence is visible at
-- once from any snapshot.
CREATE SEQUENCE pgcursus_internal.outbox_relay_idle MINVALUE 0 MAXVALUE 1 START 0;

-- Idempotency keys of recently published records.
CREATE TABLE pgcursus_internal.published_keys (
  log_id          bigint      NOT NULL,              -- Log ID.
  idempotency_key text        COLLATE "C" NOT NULL,  -- As passed to publish().
  record_id       bigint      NOT NULL,              -- The record's id in outbox_records.
  published_at    timestamptz NOT NULL DEFAULT clock_timestamp(),  -- Expiry counts from here.
  PRIMARY KEY (log_id, idempotency_key)
);
CREATE INDEX published_keys_published_at ON pgcursus_internal.published_keys (published_at);

-- Where the expiry of idempotency keys resumes.
CREATE TABLE pgcursus_internal.published_key_expiry (
  id              boolean     PRIMARY KEY DEFAULT true CHECK (id),  -- Limits the table to one row.
  forgotten_until timestamptz NOT NULL DEFAULT '-infinity'          -- Older keys are deleted.
);
INSERT INTO pgcursus_internal.published_key_expiry DEFAULT VALUES;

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
  payload_json    jsonb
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
  append_status   pgcursus_internal.append_status  -- Why append() rejected the held records, or NULL.
);

-- Delayed delivery (docs/guides/delayed-delivery.md): records that are not due yet. The relay moves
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
CREATE INDEX delayed_records_due ON pgcursus_internal.delayed_records (deliver_at, id);
CREATE INDEX delayed_records_log ON pgcursus_internal.delayed_records (log_id, id);
CREATE INDEX delayed_records_idempotency_key ON pgcursus_internal.delayed_records (log_id, idempotency_key)
 WHERE idempotency_key IS NOT NULL;

-- Changes in the number of a log's delayed records. Publishers must not wait for each other on a
-- counter, so they insert here, and the relay adds the rows to delayed_counts.
CREATE TABLE pgcursus_internal.delayed_count_changes (
  id     bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,  -- Insertion order.
  log_id bigint NOT NULL,                                  -- Log ID.
  change int    NOT NULL                                   -- Negative for removed records.
) WITH (vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000,
        autovacuum_vacuum_cost_delay = 0);

-- The number of delayed records of each log, apart from delayed_count_changes. Rows are inserted and
-- deleted, never updated, so an old snapshot does not slow down the lookup.
CREATE TABLE pgcursus_internal.delayed_counts (
  log_id       bigint NOT NULL,  -- Log ID.
  version      bigint NOT NULL,  -- The greatest is current.
  record_count bigint NOT NULL,  -- Number of records.
  PRIMARY KEY (log_id, version)
);
