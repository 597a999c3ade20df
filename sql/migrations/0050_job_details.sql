-- Jobs can be counted, listed and described in SQL.

-- A job with its record; see list_jobs() and describe_job().
CREATE TYPE pgcursus.job_details AS (
  id                 bigint,
  state              text,         -- As in job_state.
  event_type         text,         -- Event type. For a job of the Python package, its task.
  attempts           int,          -- As in job_state.
  error              text,         -- As in job_state.
  until              timestamptz,  -- As in job_state.
  "timestamp"        timestamptz,  -- Record timestamp. NULL if the record is no longer stored.
  failed_at          timestamptz,  -- Dead jobs: as in the view dead_letters.
  key                bytea,
  payload            bytea,
  payload_bytes      int,          -- Size of the whole payload.
  headers            jsonb,        -- As in take().
  metadata           text,
  partition          int,
  "offset"           bigint,       -- NULL until the record is in the log.
  dead_letter_offset bigint        -- Dead jobs: as in the view dead_letters.
);

DROP FUNCTION IF EXISTS
  pgcursus_internal.dead_letter_offsets, pgcursus_internal.job_counts, pgcursus_internal.queue_backlog,
  pgcursus_internal.show_dead_letters, pgcursus_internal.show_jobs, pgcursus_internal.show_queues;
