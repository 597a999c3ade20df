-- job_status() names the original of a duplicate.
ALTER TYPE pgcursus.job_state ADD ATTRIBUTE duplicate_of bigint;
COMMENT ON COLUMN pgcursus.job_state.duplicate_of IS 'The job that has its idempotency key, as in publish_status(); otherwise NULL.';
