-- uncounted_delayed_changes: the rows of delayed_count_changes, without passing those that the relay has deleted.
--
-- Arguments: _horizon  from delivery_position(); _limit  the number of rows, of the oldest transactions; NULL: all.
-- Tables:    delayed_count_changes (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.uncounted_delayed_changes(_horizon pgcursus_internal.commit_horizon, _limit int)
RETURNS SETOF pgcursus_internal.delayed_count_changes
LANGUAGE sql STABLE
AS $$
  (SELECT c.*
     FROM pgcursus_internal.delayed_count_changes c
    WHERE c.xid = ANY ((_horizon).open_xids) AND c.xid < pgcursus_internal.first_unseen_xid(_horizon)
    ORDER BY c.xid
    LIMIT _limit)
   UNION ALL
  (SELECT c.*
     FROM pgcursus_internal.delayed_count_changes c
    WHERE c.xid >= pgcursus_internal.first_unseen_xid(_horizon)
    ORDER BY c.xid
    LIMIT _limit)
   ORDER BY xid
   LIMIT _limit
$$;
