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
