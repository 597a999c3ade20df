-- A lease's extension does not wait for an erasure, an erasure keeps tombstones, and consume() notices a LIMIT.

-- The extensions that were made while an administrative operation had locked their queue; see defer_extension().
CREATE TABLE pgcursus_internal.deferred_extensions (
  log_id       bigint         NOT NULL,              -- Log ID.
  partition    int            NOT NULL,              -- Partition number.
  group_id     bigint         NOT NULL,              -- See group_definitions.
  holder       text           COLLATE "C" NOT NULL,  -- As in queue_deliveries.
  id           uuid           NOT NULL DEFAULT gen_random_uuid(),  -- Keeps inserts from conflicting.
  offsets      int8multirange NOT NULL,              -- The jobs.
  leased_until timestamptz    NOT NULL,              -- The new end of their lease.
  PRIMARY KEY (log_id, partition, group_id, holder, id)
) WITH (vacuum_truncate = off);

ALTER TYPE pgcursus_internal.erasure ADD ATTRIBUTE keeps_tombstones boolean;
COMMENT ON COLUMN pgcursus_internal.erasure.keeps_tombstones IS 'The key''s tombstones lose only their headers and metadata.';
ALTER TYPE pgcursus_internal.erased_batch ADD ATTRIBUTE tombstones int8multirange;
COMMENT ON COLUMN pgcursus_internal.erased_batch.tombstones IS 'The tombstones that stay, but have headers or metadata.';

DROP FUNCTION IF EXISTS pgcursus_internal.erase_from_topic, pgcursus_internal.erase_unappended, pgcursus_internal.lock_for_erasure,
  pgcursus_internal.erase_jobs, pgcursus_internal.acknowledge_records;

-- The results of consume() that a transaction must fetch to the end before it commits. No other transaction sees a row.
CREATE UNLOGGED TABLE pgcursus_internal.unfetched_batches (
  id           uuid    NOT NULL DEFAULT gen_random_uuid() PRIMARY KEY,  -- See end_batch().
  group_name   text    NOT NULL,                                        -- For the message.
  record_count int     NOT NULL,                                        -- Likewise.
  is_fetched   boolean NOT NULL DEFAULT false                           -- The statement has fetched the last record.
) WITH (vacuum_truncate = off);

-- The trigger and the defaults of records() need these before the functions are installed, which gives them their bodies.
CREATE FUNCTION pgcursus_internal.check_batch_was_fetched() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE FUNCTION pgcursus_internal.omitted() RETURNS text LANGUAGE plpgsql STABLE AS 'BEGIN RETURN NULL; END';

CREATE CONSTRAINT TRIGGER batch_was_fetched AFTER INSERT ON pgcursus_internal.unfetched_batches
  INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pgcursus_internal.check_batch_was_fetched();
ALTER TABLE pgcursus_internal.unfetched_batches ENABLE ALWAYS TRIGGER batch_was_fetched;
DROP FUNCTION IF EXISTS pgcursus_internal.consume_as, pgcursus_internal.start_queue_partition;
