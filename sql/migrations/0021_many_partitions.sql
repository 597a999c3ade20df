-- Reads and polls of many partitions; see partition_bounds() and count_unnotified_writes().

-- Incremented by every write to a log or bucket that brokers may have to find by polling. A sequence
-- needs no cleanup and causes no conflicts. Its value matters only as a sign of change.
CREATE SEQUENCE pgcursus_internal.unnotified_writes;

-- The result of last_older_batch(), whose header describes the fields.
CREATE TYPE pgcursus_internal.older_batch AS (
  end_offset     bigint,
  peak_timestamp bigint,
  record_bytes   float8
);

DROP FUNCTION IF EXISTS pgcursus_internal.last_older_batch;
DROP FUNCTION IF EXISTS pgcursus_internal.partition_bounds;
