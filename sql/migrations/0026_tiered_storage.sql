-- Tiered storage (docs/internals/tiered-storage.md).

ALTER TABLE pgcursus_internal.topic_definitions
  ADD COLUMN is_tiered boolean GENERATED ALWAYS AS ((configs ->> 'remote.storage.enable')::boolean IS TRUE) STORED;
COMMENT ON COLUMN pgcursus_internal.topic_definitions.is_tiered IS 'remote.storage.enable.';

ALTER TABLE pgcursus_internal.partition_states
  ADD COLUMN remote_start_offset bigint,
  ADD COLUMN remote_end_offset   bigint,
  ADD COLUMN remote_bytes        bigint NOT NULL DEFAULT 0,
  ADD COLUMN offloaded_bytes     bigint NOT NULL DEFAULT 0,
  ADD COLUMN log_start_offset    bigint NOT NULL GENERATED ALWAYS AS (coalesce(remote_start_offset, earliest_offset)) STORED,
  ADD CONSTRAINT offloaded_records_are_stored CHECK (
    remote_start_offset IS NULL OR (remote_start_offset < earliest_offset AND earliest_offset <= remote_end_offset) IS TRUE);
COMMENT ON COLUMN pgcursus_internal.partition_states.earliest_offset IS
  'Local log start offset: the records from here on are in record_batches.';
COMMENT ON COLUMN pgcursus_internal.partition_states.remote_start_offset IS
  'The records from here up to earliest_offset are only in remote storage. NULL: there are none.';
COMMENT ON COLUMN pgcursus_internal.partition_states.remote_end_offset IS 'End of the last stored object. NULL: there is none.';
COMMENT ON COLUMN pgcursus_internal.partition_states.remote_bytes IS 'Sum of remote_objects.size over the stored objects.';
COMMENT ON COLUMN pgcursus_internal.partition_states.offloaded_bytes IS
  'Sum of remote_objects.byte_count over the stored objects below earliest_offset.';
COMMENT ON COLUMN pgcursus_internal.partition_states.log_start_offset IS 'Log start offset, as clients see it.';

ALTER TABLE pgcursus_internal.cleaner_states ADD COLUMN upload_at timestamptz;
COMMENT ON COLUMN pgcursus_internal.cleaner_states.upload_at IS
  'When begin_upload() next considers the partition. NULL: it has nothing to upload.';
CREATE INDEX cleaner_states_upload_at ON pgcursus_internal.cleaner_states (upload_at) WHERE upload_at IS NOT NULL;

ALTER TABLE pgcursus_internal.broker_registrations ADD COLUMN remote_storage_url text;
COMMENT ON COLUMN pgcursus_internal.broker_registrations.remote_storage_url IS 'That setting of the broker. NULL: none.';

-- The part of an object that a broker reads with one request. The times are NULL if it has no batch.
CREATE TYPE pgcursus_internal.remote_block AS (
  base_offset       bigint,       -- First offset.
  end_offset        bigint,       -- Base offset of the next block.
  position          bigint,       -- This and the next three are as in broker/log/remote/object_format.h.
  length            int,
  checksum          int,
  memory            int,
  max_timestamp     bigint,       -- Greatest record_time() of its data batches. NULL: it has none.
  first_appended_at timestamptz,  -- Earliest append time.
  last_appended_at  timestamptz   -- Latest append time.
);

-- Every object that this database may have written to the store, and has not deleted.
CREATE TABLE pgcursus_internal.remote_objects (
  key              text COLLATE "C" PRIMARY KEY,  -- Relative to the store's prefix.
  -- uploading: it may or may not exist; stored: it is part of its log; retired: it waits for deletion.
  state            text NOT NULL CHECK (state IN ('uploading', 'stored', 'retired')),
  -- When the deletion delay starts. While uploading, that is the end of the broker's lease.
  retired_at       timestamptz,
  deleting_until   timestamptz,  -- The end of the lease of the broker that is deleting it.
  log_id           bigint,       -- Log ID. This and the rest are NULL if a failover has lost the upload's row.
  partition        int,          -- Partition number.
  broker_id        text COLLATE "C",  -- The broker that uploads it.
  log_epoch        int,          -- The log epoch in which the upload began.
  base_offset      bigint,       -- First offset.
  end_offset       bigint,       -- Base offset of the next object. While uploading, the end of the segment.
  size             bigint,       -- Size in the store, in bytes.
  byte_count       bigint,       -- Its share of log_segments.byte_count.
  segment_time     timestamptz,  -- The time from which retention counts its age.
  max_timestamp    bigint,       -- Maximum of the blocks' values.
  last_appended_at timestamptz,  -- Likewise.
  blocks           pgcursus_internal.remote_block[],  -- In order, and without gaps. NULL unless it is stored.
  CHECK ((state = 'stored') = (retired_at IS NULL) AND (state = 'stored') = (blocks IS NOT NULL)),
  CHECK (base_offset < end_offset)
);
CREATE UNIQUE INDEX remote_objects_stored ON pgcursus_internal.remote_objects (log_id, partition, end_offset)
  WHERE state = 'stored';
CREATE INDEX remote_objects_uploading ON pgcursus_internal.remote_objects (log_id, partition) WHERE state = 'uploading';
CREATE INDEX remote_objects_retired ON pgcursus_internal.remote_objects (retired_at) WHERE retired_at IS NOT NULL;

-- Whether the store belongs to this database or to another copy of it; see check_remote_store(). It has no row until a
-- broker with a store has started.
CREATE TABLE pgcursus_internal.remote_store (
  is_only_row       boolean     PRIMARY KEY DEFAULT true CHECK (is_only_row),  -- Allows one row.
  url               text,                  -- remote_storage_url. The first broker to check the store after a claim sets it.
  -- new: the store had no token, and brokers write the first; claiming: they write one whatever the store has;
  -- waiting: the store has a token of this database, which may still be a copy; owner: uploads and deletions are
  -- allowed; foreign: the store has no such token.
  state             text        NOT NULL CHECK (state IN ('new', 'claiming', 'waiting', 'owner', 'foreign')),
  changed_at        timestamptz NOT NULL,  -- When the state began.
  checked_at        timestamptz NOT NULL,  -- When a broker last read the token; -infinity: not since the claim.
  reason            text,                  -- Why the state is foreign.
  database_identity text        NOT NULL,  -- This and the next are the values of server_identity() that the state is about.
  run_identity      text        NOT NULL   -- See above.
);

-- The newest tokens that this database has issued for the store's object "owner".
CREATE TABLE pgcursus_internal.remote_owner_tokens (
  number     bigint      PRIMARY KEY,                         -- Counts the tokens.
  token      uuid        NOT NULL DEFAULT gen_random_uuid(),  -- The contents of the object.
  created_at timestamptz NOT NULL DEFAULT clock_timestamp()   -- When it was issued.
);

-- These get other arguments or another result.
DROP FUNCTION IF EXISTS
  pgcursus_internal.advance_log_start, pgcursus_internal.choose_page_rows, pgcursus_internal.fetch_batches,
  pgcursus_internal.find_offsets, pgcursus_internal.partition_tail, pgcursus_internal.register_broker,
  pgcursus_internal.show_topic, pgcursus_internal.topic_size_stats;
