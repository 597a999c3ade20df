-- Recurring jobs (docs/guides/recurring-jobs.md).

-- A cron expression, as parse_cron() returns it. The arrays are sorted.
CREATE TYPE pgcursus_internal.cron_fields AS (
  minutes       int[],   -- 0 to 59.
  hours         int[],   -- 0 to 23.
  days          int[],   -- 1 to 31.
  months        int[],   -- 1 to 12.
  weekdays      int[],   -- 0 (Sunday) to 6.
  is_either_day boolean  -- A date matches if its day or its weekday does. Otherwise both must.
);

-- The schedules. The relay advances a row and inserts the run into the outbox in one transaction; see
-- run_schedule().
CREATE TABLE pgcursus_internal.schedule_definitions (
  name        text        COLLATE "C" PRIMARY KEY,  -- As passed to schedule().
  -- The topic that receives the runs.
  topic_id    bigint      NOT NULL REFERENCES pgcursus_internal.topic_definitions (topic_id) ON DELETE CASCADE,
  cron        text        NOT NULL,  -- The cron expression.
  time_zone   text        NOT NULL,  -- The zone in which it is evaluated.
  key         bytea,                 -- Record key.
  payload     bytea,                 -- Record value. NULL: a tombstone.
  event_type  text,                  -- Event type.
  headers     jsonb,                 -- As passed to schedule().
  -- The roles of the last caller of schedule(). These are names, as in ACLs, so that they survive a dump.
  roles       name[]      NOT NULL CHECK (cardinality(roles) > 0),
  next_run_at timestamptz NOT NULL,  -- The first run that is neither published nor counted as missed.
  due_at      timestamptz NOT NULL,  -- When the relay processes the row: next_run_at, or the retry of an error.
  last_run_at timestamptz,           -- The scheduled time of the last published run.
  last_id     bigint,                -- That run's id in outbox_records.
  missed_runs bigint      NOT NULL DEFAULT 0,  -- Runs that were skipped because a later one was due.
  error       text                   -- Why the run at next_run_at could not be published.
);
CREATE INDEX schedule_definitions_due ON pgcursus_internal.schedule_definitions (due_at);

ALTER TABLE pgcursus_internal.broker_limits ADD COLUMN max_schedules bigint NOT NULL DEFAULT 1000;
COMMENT ON COLUMN pgcursus_internal.broker_limits.max_schedules IS '0: no limit.';
