-- Less work beside an old snapshot.

-- A move out of a storage table pauses.
ALTER TABLE pgcursus_internal.storage_tables
  ADD COLUMN move_xid bigint,
  ADD COLUMN move_checked_at timestamptz,
  ADD COLUMN move_until timestamptz;

COMMENT ON COLUMN pgcursus_internal.storage_tables.move_xid IS
  'A transaction ID (xid8) from the start of the move''s current period; see may_move_batches().';
COMMENT ON COLUMN pgcursus_internal.storage_tables.move_checked_at IS 'When that period began.';
COMMENT ON COLUMN pgcursus_internal.storage_tables.move_until IS 'When it ends.';

DROP FUNCTION IF EXISTS pgcursus_internal.old_snapshots;

-- A rising key: the next reservation of a stream does not pass the earlier ones.
ALTER TABLE pgcursus_internal.stream_reservations
  DROP CONSTRAINT stream_reservations_pkey,
  ADD PRIMARY KEY (log_id, stream_key, version);

-- Likewise: expire_buckets() changes an indexed column every second, and checks the key each time.
ALTER TABLE pgcursus_internal.kv_cleaner_states
  DROP CONSTRAINT kv_cleaner_states_pkey,
  ADD PRIMARY KEY (bucket_id, expired_revision);

-- Replaced by sweep_start().
DROP TABLE pgcursus_internal.published_key_expiry;
