-- Erasing chosen records.

ALTER TABLE pgcursus_internal.partition_states ADD COLUMN erasure_count bigint NOT NULL DEFAULT 0;
COMMENT ON COLUMN pgcursus_internal.partition_states.erasure_count IS 'How often erase() has rewritten rows of the partition.';
COMMENT ON COLUMN pgcursus_internal.partition_states.has_delayed_epoch IS
  'producer_states may be ahead of a producer''s newest batch, so every idempotent append must read that table.';

-- The records that a call of erase() selects in one topic; see erasure_of().
CREATE TYPE pgcursus_internal.erasure AS (
  log_id       bigint,
  key          bytea,            -- NULL: any
  period       tstzrange,        -- of append times
  scopes       int8multirange[], -- for each partition, the offsets that the other arguments admit
  is_by_offset boolean           -- a partition or offsets were given
);

-- The selected records of one row of record_batches; see find_erased_batches().
CREATE TYPE pgcursus_internal.erased_batch AS (
  base_offset bigint,
  offsets     int8multirange,
  is_whole    boolean,  -- no record stays
  is_packed   boolean,
  is_visible  boolean   -- the view records shows them
);
