-- first_unseen_xid: returns the transaction ID from which on all rows are beyond a horizon; see current_commit_horizon().
--
-- That is 0 without a horizon, and after a restart: the rows may have been restored from a cluster with other IDs.
CREATE OR REPLACE FUNCTION pgcursus_internal.first_unseen_xid(_horizon pgcursus_internal.commit_horizon)
RETURNS xid8
LANGUAGE sql STABLE
RETURN CASE WHEN (_horizon).server_started_at = pg_postmaster_start_time() THEN (_horizon).next_xid ELSE '0' END;
