-- The outbox relay no longer needs pg_control_system(), which a managed service may deny. This column was never read.
ALTER TABLE pgcursus_internal.outbox_progress DROP COLUMN IF EXISTS system_id;  -- prepare.sql may have dropped it
COMMENT ON COLUMN pgcursus_internal.outbox_progress.server_started_at IS
  'Start time of the server that took the snapshot, which is not valid after a restart.';

-- check_installation() now contains these.
DROP FUNCTION IF EXISTS pgcursus_internal.check_blockers, pgcursus_internal.check_replication, pgcursus_internal.check_retention;
