-- The queues' copies of records are those of kept jobs as well as redriven ones.

DROP FUNCTION IF EXISTS pgcursus_internal.acquire_across_partitions, pgcursus_internal.acquire_and_claim,
  pgcursus_internal.acquire_records, pgcursus_internal.acquire_within_limit, pgcursus_internal.lease_returned_jobs,
  pgcursus_internal.queue_worker_acquire, pgcursus_internal.share_member_acquire, pgcursus_internal.queued_jobs,
  pgcursus_internal.fetch_redriven_records, pgcursus_internal.forget_redriven_records, pgcursus_internal.insert_redriven_deliveries,
  pgcursus_internal.redriven_offsets;

ALTER TABLE pgcursus_internal.redriven_records RENAME TO job_copies;
ALTER INDEX pgcursus_internal.redriven_records_pkey RENAME TO job_copies_pkey;
ALTER TABLE pgcursus_internal.queue_deliveries RENAME is_redriven TO has_copy;
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.has_copy IS 'The records are in job_copies.';

-- tools/sql-comments finds the comments of CREATE TABLE under the old name only.
COMMENT ON COLUMN pgcursus_internal.job_copies.log_id IS 'Log ID of the source topic.';
COMMENT ON COLUMN pgcursus_internal.job_copies.partition IS 'Source partition.';
COMMENT ON COLUMN pgcursus_internal.job_copies.group_id IS 'See group_definitions.';
COMMENT ON COLUMN pgcursus_internal.job_copies.record_offset IS 'Source offset.';
COMMENT ON COLUMN pgcursus_internal.job_copies.unix_ms IS 'Record timestamp in Unix milliseconds.';
COMMENT ON COLUMN pgcursus_internal.job_copies.byte_count IS 'Size of the payload and key.';
COMMENT ON COLUMN pgcursus_internal.job_copies.key IS 'Record key.';
COMMENT ON COLUMN pgcursus_internal.job_copies.payload IS 'Record value.';
COMMENT ON COLUMN pgcursus_internal.job_copies.event_type IS 'Event type.';
COMMENT ON COLUMN pgcursus_internal.job_copies.metadata IS 'Event metadata.';
COMMENT ON COLUMN pgcursus_internal.job_copies.headers IS 'Encoded as in record_batches.';
COMMENT ON COLUMN pgcursus_internal.job_copies.schema_version IS 'Event schema version.';
COMMENT ON COLUMN pgcursus_internal.job_copies.aggregate_version IS 'Version within the event stream.';
COMMENT ON COLUMN pgcursus_internal.job_copies.event_id IS 'Event ID.';
COMMENT ON COLUMN pgcursus_internal.job_copies.payload_digest IS 'Payload digest.';
COMMENT ON COLUMN pgcursus_internal.job_copies.job_id IS 'See job_id_at().';
