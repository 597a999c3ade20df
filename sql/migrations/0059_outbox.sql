-- Staged records are delivered after any restore, and the drain reports the records that it drops.

-- The snapshot in staging_progress is valid only on the running server that took it.
ALTER TABLE pgcursus.staging_progress ADD server_started_at timestamptz NOT NULL DEFAULT '-infinity';

ALTER TABLE pgcursus.staged_records
  ADD staged_at timestamptz NOT NULL DEFAULT statement_timestamp(),
  ADD topic     text COLLATE "C";  -- for messages: the log may no longer belong to a topic
UPDATE pgcursus.staged_records s SET topic = t.name FROM pgcursus.topic_definitions t WHERE t.log_id = s.log_id;

-- The number of topic deletions and truncations, stored twice. A transaction sees the table as of its snapshot and the
-- sequence as it is now, so a difference means that its snapshot may show a log that has been removed.
CREATE TABLE pgcursus.log_removals (
  id    boolean PRIMARY KEY DEFAULT true CHECK (id),
  total bigint  NOT NULL DEFAULT 0
);
INSERT INTO pgcursus.log_removals DEFAULT VALUES;
CREATE SEQUENCE pgcursus.latest_log_removal;

-- The outcome of moving staged records of one partition into the log.
CREATE TYPE pgcursus.drain_result AS (
  log_id          bigint,
  partition       int,
  end_offset      bigint,   -- the partition's new end offset; NULL if nothing was appended
  record_count    int,      -- records appended
  is_held         boolean,  -- records stay staged until drain_held_records() moves them
  more            boolean,  -- more records can be moved at once
  topic           text,
  dropped_count   int,      -- records dropped because the topic was truncated or deleted after they were published
  duplicate_count int,      -- records dropped because of their idempotency key, in a row without a partition
  append_status   int       -- the status with which append() rejected records that are now held; otherwise NULL
);
DROP FUNCTION IF EXISTS pgcursus.drain_staged_records(), pgcursus.drain_held_records(bigint, int),
  pgcursus.move_staged_records(bigint[], boolean);
