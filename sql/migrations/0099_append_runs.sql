-- The runs of append_many(), and the helpers of other appends.

-- The batches of one partition in a call of append_many(). They agree in the attributes up to min_insync.
CREATE TYPE pgcursus_internal.append_run AS (
  log_id        bigint,
  revision      bigint,
  partition     int,
  is_packed     boolean,
  require_isr   boolean,
  min_insync    int,
  last_delta    int,   -- the offset_delta of its last batch
  first_batches int[]  -- the index of each idempotent producer's first batch among the call's requests
);

-- Where append_many() stores a run.
CREATE TYPE pgcursus_internal.run_start AS (
  end_offset         bigint,  -- these four as in partition_tail()
  end_position       bigint,
  peak_timestamp     bigint,
  log_start_offset   bigint,
  log_epoch          int,
  is_above_watermark boolean
);

-- The place of a batch in its run.
ALTER TYPE pgcursus_internal.append_request
  ADD ATTRIBUTE run_number int,                -- its index among the call's runs
  ADD ATTRIBUTE offset_delta int,              -- the number of records in the earlier batches
  ADD ATTRIBUTE run_bytes bigint,              -- the byte_count of the batches up to this one
  ADD ATTRIBUTE run_timestamp bigint,          -- their greatest max_timestamp
  ADD ATTRIBUTE run_has_append_time boolean;   -- one of them has no timestamps, and uses the append time

ALTER TYPE pgcursus_internal.older_batch RENAME TO last_batch;
ALTER TYPE pgcursus_internal.last_batch ADD ATTRIBUTE appended_at timestamptz;
COMMENT ON TYPE pgcursus_internal.last_batch IS 'The last stored row of a partition, with the columns of partition_tail().';

DROP FUNCTION IF EXISTS pgcursus_internal.append_many, pgcursus_internal.append_in_transactions,
  pgcursus_internal.spin_for_partition_lock, pgcursus_internal.append_record, pgcursus_internal.admit_events;
