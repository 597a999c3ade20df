-- The broker-wide limit on the size of records, and negative committed offsets.

COMMENT ON COLUMN pgcursus_internal.offset_commits.partition IS
  'Partition number N, or -1 - N if the offset is negative; see store_offsets().';

ALTER TABLE pgcursus_internal.topic_defaults ADD COLUMN max_batch_bytes int;
COMMENT ON COLUMN pgcursus_internal.topic_defaults.max_batch_bytes IS 'message_max_bytes. NULL or -1: unset.';

DROP FUNCTION IF EXISTS pgcursus_internal.check_record_size(int);
