-- unseen_xids: returns the ranges of transaction IDs that are beyond a horizon; see current_commit_horizon().
--
-- Search each range in a LATERAL subquery. With "= ANY", the planner may scan all IDs if it expects few rows. There is no
-- SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.unseen_xids(_horizon pgcursus_internal.commit_horizon)
RETURNS TABLE (first_xid xid8, last_xid xid8)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT pgcursus_internal.first_unseen_xid(_horizon), '18446744073709551615'::xid8
   UNION ALL
  SELECT x.xid, x.xid FROM unnest(_horizon.open_xids) AS x (xid) WHERE x.xid < pgcursus_internal.first_unseen_xid(_horizon)
$$;
