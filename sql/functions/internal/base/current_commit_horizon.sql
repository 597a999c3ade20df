-- current_commit_horizon: returns the transactions whose rows the calling statement may miss, as one row.
--
-- A statement that consumes all visible rows of a table stores it. The next one then reads only the rows whose column xid
-- is among unseen_xids(). That finds a transaction however late it commits, passes none of the
-- dead rows that an old snapshot keeps, and does not depend on a clock.
--
-- A snapshot does not list its own transaction, which may still write more. There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.current_commit_horizon()
RETURNS SETOF pgcursus_internal.commit_horizon
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT pg_postmaster_start_time(), pg_snapshot_xmax(pg_current_snapshot()),
         ARRAY(SELECT pg_snapshot_xip(pg_current_snapshot())
                UNION ALL
               SELECT pg_current_xact_id_if_assigned()
                WHERE pg_current_xact_id_if_assigned() < pg_snapshot_xmax(pg_current_snapshot()))
$$;
