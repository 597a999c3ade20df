-- The broker-wide limit on the size of records, and negative committed offsets.

COMMENT ON COLUMN pgcursus_internal.offset_commits.partition IS
  'Partition number N, or -1 - N if the offset is negative; see store_group_offsets().';
