-- The relay serves the backlogs of different topics in turn; see sql/functions/internal/outbox/relay_backlogs.sql.

ALTER TABLE pgcursus_internal.outbox_records DROP CONSTRAINT outbox_records_pkey, ADD PRIMARY KEY (log_id, id);

-- A search for a partition's records says "log_id + 0", so that the planner cannot take the primary key instead.
DROP INDEX pgcursus_internal.outbox_records_partition;
CREATE INDEX outbox_records_partition ON pgcursus_internal.outbox_records ((log_id + 0), partition, xid) WHERE partition >= 0;

-- A log with more outbox records than the relay has been able to take.
CREATE TYPE pgcursus_internal.outbox_backlog AS (
  log_id   bigint,
  first_id bigint  -- The relay continues here.
);

-- An outbox record that a step of the relay may take.
CREATE TYPE pgcursus_internal.outbox_candidate AS (
  row_id     tid,  -- Valid during the statement that has called the step, because its snapshot keeps VACUUM away.
  log_id     bigint,
  id         bigint,
  partition  int,
  byte_count int
);

ALTER TYPE pgcursus_internal.relay_result ADD ATTRIBUTE first_held_id bigint;
COMMENT ON COLUMN pgcursus_internal.relay_result.first_held_id IS 'The lowest ID that append_outbox_records() has marked as held.';

ALTER TABLE pgcursus_internal.outbox_progress RENAME COLUMN "position" TO last_id;
ALTER TABLE pgcursus_internal.outbox_progress ADD COLUMN backlogs pgcursus_internal.outbox_backlog[];
UPDATE pgcursus_internal.outbox_progress SET server_started_at = '-infinity';  -- the relay reads the whole outbox again
COMMENT ON TABLE pgcursus_internal.outbox_progress IS
  'The relay''s progress: it has processed the outbox rows that are visible in `seen`, except for those in `backlogs`. Each step inserts a row and deletes the previous one.';
COMMENT ON COLUMN pgcursus_internal.outbox_progress.last_id IS
  'The greatest ID that has been processed. A greater one in the log shows that an application has appended its own records.';
COMMENT ON COLUMN pgcursus_internal.outbox_progress.backlogs IS
  'The logs with a backlog, in the order of their turns. NULL: unknown, so every log may have one.';

-- A log with delayed records that are due, and below the floor in delivery_progress.
CREATE TYPE pgcursus_internal.due_backlog AS (
  log_id   bigint,
  due_at   timestamptz,  -- Delivery continues at this due time,
  first_id bigint        -- and at this ID.
);

ALTER TABLE pgcursus_internal.delivery_progress ADD COLUMN backlogs pgcursus_internal.due_backlog[] NOT NULL DEFAULT '{}';
COMMENT ON TABLE pgcursus_internal.delivery_progress IS
  'The progress of deliver_due_records(). Each change inserts a row and deletes the previous one. No delayed record or schedule is due before the floor, unless it is in `backlogs`, or a row of delayed_count_changes announces it.';
COMMENT ON COLUMN pgcursus_internal.delivery_progress.backlogs IS 'The logs with due records below the floor, in the order of their turns.';

-- Any number of a log's records can have one due time.
DROP INDEX pgcursus_internal.delayed_records_log;
CREATE INDEX delayed_records_log ON pgcursus_internal.delayed_records (log_id, deliver_at, id) WHERE partition >= 0;

DROP FUNCTION IF EXISTS pgcursus_internal.limit_relay_step, pgcursus_internal.newly_committed_records,
  pgcursus_internal.append_outbox_records, pgcursus_internal.append_locked_outbox_records,
  pgcursus_internal.claim_published_keys, pgcursus_internal.try_claim_published_keys, pgcursus_internal.next_due,
  pgcursus_internal.is_delayed;
