-- Job IDs, cancellation, prefetched jobs and order per key (docs/internals/queues.md).

-- A delayed record enters the outbox with a new id, which orders it.
ALTER TABLE pgcursus_internal.outbox_records ADD COLUMN delayed_id bigint;
COMMENT ON COLUMN pgcursus_internal.outbox_records.delayed_id IS
  'Its id in delayed_records, which publish() returned. NULL: publish() returned id.';
CREATE INDEX outbox_records_delayed_id ON pgcursus_internal.outbox_records (delayed_id) WHERE delayed_id IS NOT NULL;

COMMENT ON COLUMN pgcursus_internal.published_keys.record_id IS 'The ID that publish() returned for the record.';

-- For cancel_delayed(). A key can be too long for an index entry.
CREATE INDEX delayed_records_key ON pgcursus_internal.delayed_records (log_id, sha256(key)) WHERE key IS NOT NULL;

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

-- The jobs that a queue has dead-lettered or cancelled. Other settled jobs need no row.
CREATE TABLE pgcursus_internal.job_outcomes (
  log_id        bigint NOT NULL,  -- Log ID.
  job_id        bigint NOT NULL,  -- See job_id_at().
  group_id      bigint NOT NULL,  -- See group_definitions.
  partition     int    NOT NULL,  -- Partition number.
  record_offset bigint,           -- NULL until the record is in the log; see store_record_ids().
  -- A dead job becomes discarded, or returns to the queue: redriven by redrive(), or rewound by an offset reset.
  outcome       text   NOT NULL CHECK (outcome IN ('cancelled', 'dead', 'redriven', 'rewound', 'discarded')),
  attempts      int    NOT NULL,  -- Deliveries before the outcome.
  error         text,             -- The last error.
  letter_from   bigint,           -- The dead letter is at or after this offset of the dead-letter topic.
  PRIMARY KEY (log_id, job_id, group_id)
);
-- The predicate keeps a lookup by ID from using this index, as a plan for an empty table otherwise does.
CREATE INDEX job_outcomes_offset ON pgcursus_internal.job_outcomes (log_id, partition, record_offset)
 WHERE record_offset IS NOT NULL;
CREATE INDEX job_outcomes_cancelled ON pgcursus_internal.job_outcomes (log_id, partition, group_id, record_offset)
 WHERE outcome = 'cancelled';

-- Partitions that may have rows in record_ids or job_outcomes below their log start offset; see
-- expire_job_states().
CREATE TABLE pgcursus_internal.job_state_cleanups (
  log_id      bigint NOT NULL,            -- Log ID.
  partition   int    NOT NULL,            -- Partition number.
  next_offset bigint NOT NULL DEFAULT 0,  -- Where the cleanup resumes.
  PRIMARY KEY (log_id, partition)
);

ALTER TABLE pgcursus_internal.queue_positions
  ADD COLUMN prefetched_from bigint,
  ADD COLUMN window_until    timestamptz,
  ADD COLUMN keyed_from      bigint;
COMMENT ON COLUMN pgcursus_internal.queue_positions.prefetched_from IS
  'No prefetched job has a lower offset. NULL: there are none.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.window_until IS
  'Until then, take() may lease the prefetched jobs without looking at other partitions; see open_window().';
COMMENT ON COLUMN pgcursus_internal.queue_positions.keyed_from IS
  'Every row of queue_deliveries has an order_key, and none has a lower offset. NULL: some may have no order_key.';
CREATE INDEX queue_positions_window ON pgcursus_internal.queue_positions (log_id, group_id, window_until)
 WHERE window_until IS NOT NULL;

ALTER TABLE pgcursus_internal.queue_deliveries
  ADD COLUMN is_prefetched boolean NOT NULL DEFAULT false,
  ADD COLUMN byte_count    int,
  ADD COLUMN job_id        bigint,
  ADD COLUMN created_at    timestamptz,
  ADD COLUMN order_key     bytea,
  ADD COLUMN key           bytea,
  ADD COLUMN payload       bytea COMPRESSION lz4,
  ADD COLUMN event_type    text,
  ADD COLUMN metadata      text,
  ADD COLUMN headers       jsonb,
  -- PostgreSQL parses a table's constraints again for each statement that writes to it.
  DROP CONSTRAINT queue_deliveries_delivery_count_check,
  DROP CONSTRAINT queue_deliveries_offsets_check;
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.is_prefetched IS
  'The row has one job, which no worker has received yet; see prefetch_jobs().';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.byte_count IS 'Prefetched jobs: the size of the key and payload.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.order_key IS
  'Ordered queues: see order_key_of(). Such a row has one job, and no copy of its record.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.job_id IS 'Prefetched jobs: the column id of take().';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.created_at IS 'Prefetched jobs: the column timestamp of take().';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.key IS 'Prefetched jobs: a copy of the record key.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.payload IS 'Prefetched jobs: a copy of the record value.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.event_type IS 'Prefetched jobs: a copy of the event type.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.metadata IS 'Prefetched jobs: a copy of the event metadata.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.headers IS 'Prefetched jobs: the column headers of take().';

-- Every job passes through the index of prefetched jobs, whose scans start at prefetched_from. Scans
-- of the other index start at its beginning, where an old snapshot would keep an entry for each job.
DROP INDEX pgcursus_internal.queue_deliveries_waiting;
CREATE INDEX queue_deliveries_waiting
    ON pgcursus_internal.queue_deliveries (log_id, partition, group_id, available_at, first_offset)
 WHERE leased_until IS NULL AND NOT is_prefetched;
CREATE INDEX queue_deliveries_prefetched ON pgcursus_internal.queue_deliveries (log_id, partition, group_id, first_offset)
 WHERE is_prefetched;
CREATE INDEX queue_deliveries_order_key ON pgcursus_internal.queue_deliveries (order_key, first_offset)
 WHERE order_key IS NOT NULL;

ALTER TABLE pgcursus_internal.redriven_records ADD COLUMN job_id bigint;
COMMENT ON COLUMN pgcursus_internal.redriven_records.job_id IS 'See job_id_at(). NULL: redriven by release 0.1.';

ALTER TYPE pgcursus_internal.queue_settings
  ADD ATTRIBUTE is_ordered   boolean,  -- share.ordered.
  ADD ATTRIBUTE is_paused    boolean,  -- share.paused.
  ADD ATTRIBUTE uses_windows boolean;  -- take() may lease any prefetched job without a further check.

ALTER TYPE pgcursus.queued_record ADD ATTRIBUTE id bigint CASCADE;
COMMENT ON COLUMN pgcursus.queued_record.id IS 'The result of publish(); negative for a record that was written otherwise.';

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

-- The result of job_status().
CREATE TYPE pgcursus.job_state AS (
  id        bigint,
  -- scheduled, waiting, running, retrying, completed, dead, cancelled or unknown.
  state     text,
  -- Deliveries so far, including a running one. NULL for a completed job.
  attempts  int,
  -- The last error that a worker reported, or why the job is dead or cancelled.
  error     text,
  -- When the job's delay, lease or backoff ends.
  until     timestamptz,
  partition int,
  -- NULL until the record is in the log.
  "offset"  bigint
);

-- An unsettled job; see the view jobs.
CREATE TYPE pgcursus_internal.unsettled_job AS (
  id          bigint,
  state       text,
  attempts    int,
  error       text,
  until       timestamptz,
  partition   int,
  "offset"    bigint,
  key         bytea,
  payload     bytea,
  "timestamp" timestamptz,
  event_type  text,
  metadata    text,
  headers     jsonb
);

-- PostgreSQL cannot add an argument. As in 0016, each function is replaced by an empty one with the old grants.
DO $$
DECLARE
  _change record;
  _new    regprocedure;
  _grant  record;
BEGIN
  FOR _change IN
    SELECT p.oid, p.proname, p.proowner, p.proacl, pg_get_function_arguments(p.oid) || c.added AS arguments,
           pg_get_function_result(p.oid) AS result
      FROM (VALUES ('configure_queue(text, int, interval, interval, interval, interval, text)',
                    ', ordered boolean DEFAULT NULL, paused boolean DEFAULT NULL'),
                   ('cancel_delayed(text, bigint, text)', ', key anycompatible DEFAULT NULL::text')) AS c (signature, added)
      JOIN pg_proc p ON p.oid = to_regprocedure('pgcursus.' || c.signature)
  LOOP
    EXECUTE format('DROP FUNCTION %s', _change.oid::regprocedure);
    EXECUTE format('CREATE FUNCTION pgcursus.%I(%s) RETURNS %s LANGUAGE plpgsql AS %L',
                   _change.proname, _change.arguments, _change.result, 'BEGIN END');
    _new := ('pgcursus.' || _change.proname)::regproc;
    FOR _grant IN
      SELECT a.grantee::regrole FROM pg_proc p, aclexplode(p.proacl) a WHERE p.oid = _new AND a.grantee NOT IN (0, p.proowner)
    LOOP
      EXECUTE format('REVOKE EXECUTE ON FUNCTION %s FROM %s', _new, _grant.grantee);
    END LOOP;
    FOR _grant IN
      SELECT a.grantee::regrole, a.is_grantable FROM aclexplode(_change.proacl) a WHERE a.grantee NOT IN (0, _change.proowner)
    LOOP
      EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s %s', _new, _grant.grantee,
                     CASE WHEN _grant.is_grantable THEN 'WITH GRANT OPTION' END);
    END LOOP;
    PERFORM set_config('pgcursus.old_objects', (current_setting('pgcursus.old_objects')::oid[] || _new::oid)::text, true);
  END LOOP;
END
$$;

-- As in 0018, the view that calls show_queue_configs() is emptied. It gets its definition back from sql/views.
DO $$
BEGIN
  IF to_regclass('pgcursus.queue_configs') IS NOT NULL THEN
    CREATE OR REPLACE VIEW pgcursus.queue_configs AS
    SELECT NULL::text AS "group", NULL::int AS max_attempts, NULL::interval AS lease, NULL::interval AS backoff,
           NULL::interval AS max_backoff, NULL::interval AS max_hold
     WHERE false;
  END IF;
END
$$;

-- These are removed, or get other arguments or another result.
DROP FUNCTION IF EXISTS
  pgcursus_internal.accept_delivery, pgcursus_internal.acknowledge_receipts, pgcursus_internal.cancel_delayed_as,
  pgcursus_internal.configure_queue_as,
  pgcursus_internal.reacquire_records, pgcursus_internal.records_at, pgcursus_internal.redrive_as,
  pgcursus_internal.redrive_queue, pgcursus_internal.redrive_records, pgcursus_internal.show_queue_configs,
  pgcursus_internal.take_from_batch, pgcursus_internal.take_records;

-- Likewise for the functions of the management API.
DROP FUNCTION IF EXISTS
  pgcursus_internal.group_stats, pgcursus_internal.queue_backlog, pgcursus_internal.redrive_dead_letters,
  pgcursus_internal.show_jobs, pgcursus_internal.show_queue, pgcursus_internal.show_queues;
