-- Work queues get the settings history and max_running_per_key, and jobs a result.

-- The ended attempts of the jobs of queues that have a history; see sql/functions/internal/queue/history.sql.
CREATE TABLE pgcursus_internal.job_history (
  log_id        bigint NOT NULL,       -- Log ID.
  job_id        bigint NOT NULL,       -- See job_id_at().
  group_id      bigint NOT NULL,       -- See group_definitions.
  ended_at      timestamptz NOT NULL,  -- When the outcome was stored.
  started_at    timestamptz,           -- When the job was leased. NULL: it was cancelled before.
  created_at    timestamptz,           -- The record's timestamp, as take() returns it.
  record_offset bigint,                -- NULL for a job that was cancelled before it reached the log.
  partition     int NOT NULL,          -- Partition number.
  attempt       int NOT NULL,          -- The delivery count.
  outcome       text NOT NULL,         -- completed, failed, expired or cancelled.
  key           bytea,                 -- The record key.
  key_label     text COLLATE "C",      -- See key_label_of().
  event_type    text,                  -- The record's event type.
  error         text,                  -- Why the attempt did not complete.
  result        jsonb,                 -- From acknowledge().
  PRIMARY KEY (log_id, job_id, group_id, ended_at, attempt)
) WITH (vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0.05);
CREATE INDEX job_history_key ON pgcursus_internal.job_history (log_id, key_label, ended_at) WHERE key_label IS NOT NULL;
-- "+ 0" keeps a search for one job from taking this index instead of the primary key.
CREATE INDEX job_history_end ON pgcursus_internal.job_history ((group_id + 0), ended_at);
-- The planner's estimates would reveal these values to a role that may not read the topic.
ALTER TABLE pgcursus_internal.job_history
  ALTER key SET STATISTICS 0, ALTER key_label SET STATISTICS 0, ALTER event_type SET STATISTICS 0, ALTER error SET STATISTICS 0,
  ALTER result SET STATISTICS 0;

ALTER TABLE pgcursus_internal.queue_deliveries ADD COLUMN leased_at timestamptz;
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.leased_at IS
  'When the holder received the jobs. NULL without a holder, or if the queue had no history then.';

ALTER TYPE pgcursus.job_state ADD ATTRIBUTE result jsonb;
COMMENT ON COLUMN pgcursus.job_state.result IS 'What a completed job has passed to acknowledge().';
COMMENT ON COLUMN pgcursus.job_state.attempts IS 'Deliveries so far, including a running one. NULL for a completed job without a history.';

ALTER TYPE pgcursus.job_details ADD ATTRIBUTE started_at timestamptz;
COMMENT ON COLUMN pgcursus.job_details.started_at IS 'When the running attempt began. Only describe_job() has it, and only with a history.';

ALTER TYPE pgcursus_internal.queue_settings ADD ATTRIBUTE history_ms bigint, ADD ATTRIBUTE max_running_per_key int;
COMMENT ON COLUMN pgcursus_internal.queue_settings.history_ms IS 'share.history.ms.';
COMMENT ON COLUMN pgcursus_internal.queue_settings.max_running_per_key IS 'share.max.running.jobs.per.key.';

-- The view keeps its grants and the views that depend on it. It gets its query back with the other views.
DO $$
BEGIN
  IF to_regclass('pgcursus.queue_configs') IS NOT NULL THEN
    EXECUTE (SELECT 'CREATE OR REPLACE VIEW pgcursus.queue_configs AS SELECT '
                    || string_agg(format('NULL::%s%s AS %I', a.atttypid::regtype, ' COLLATE ' || nullif(a.attcollation, 0)::regcollation, a.attname),
                                  ', ' ORDER BY a.attnum)
               FROM pg_attribute a
              WHERE a.attrelid = 'pgcursus.queue_configs'::regclass AND a.attnum > 0);
  END IF;
END
$$;
DROP FUNCTION IF EXISTS
  pgcursus.configure_queue, pgcursus_internal.configure_queue_as, pgcursus_internal.show_queue_configs,
  pgcursus_internal.accept_deliveries, pgcursus_internal.settle_receipts, pgcursus_internal.acknowledge_receipts,
  pgcursus_internal.acknowledge_records, pgcursus_internal.lease_prefetched_jobs;
