-- Compaction treats the records of every client alike, so it no longer keeps the latest record of a producer, or those of CRS2 and
-- SRWV transactions.

-- A partition with records that were left out of the index is indexed again. The entries of latest_keys can stay, because
-- index_latest() replaces them.
UPDATE pgcursus_internal.log_segments s
   SET keyed_bytes = 0
  FROM pgcursus_internal.cleaner_states u
 WHERE u.log_id = s.log_id AND u.partition = s.partition AND u.keeps_keys;
UPDATE pgcursus_internal.cleaner_states u
   SET indexed_offset = p.earliest_offset, keyed_bytes = 0
  FROM pgcursus_internal.partition_states p
 WHERE p.log_id = u.log_id AND p.partition = u.partition AND u.keeps_keys;

-- Overdue tombstones start a pass whatever the dirty ratio. It removes the records that earlier passes have kept.
UPDATE pgcursus_internal.cleaner_states
   SET deleted_since = '-infinity', pass_offset = NULL, pass_end = NULL, pass_deleted_since = NULL
 WHERE keeps_keys OR keyed_bytes > latest_bytes;

-- The position counts in a list of tables, which loses one.
UPDATE pgcursus_internal.removed_logs SET "position" = 0, row_key = NULL WHERE stage = 'rows';

DROP TABLE pgcursus_internal.latest_producers;
ALTER TABLE pgcursus_internal.cleaner_states DROP COLUMN keeps_keys;
COMMENT ON COLUMN pgcursus_internal.cleaner_states.indexed_offset IS
  'latest_keys covers the batches below this offset. NULL: compaction has not started.';
DROP FUNCTION IF EXISTS pgcursus_internal.admit_record;
