-- Bounds for searches in tables whose rows are deleted.
--
-- Problem
--   While any session holds an old snapshot, PostgreSQL keeps the index entries of deleted rows, and a search from the
--   start of the index visits all of them. Resuming after the last ID that was seen avoids those entries, but misses a
--   row whose transaction commits late.
--
-- Design
--   A reader that must find every row stores current_commit_horizon(), which lists the transactions that its snapshot
--   could not see. Next time it reads only the rows of those transactions, using unseen_xids() or first_unseen_xid().
--   limit_ranges() keeps a stored set of ranges small.
--
--   A housekeeping step that only deletes expired rows needs less. It resumes at the position of sweep_start() and
--   end_sweep() while an old snapshot exists, and otherwise searches from the start. See
--   docs/internals/schema.md#bounded-searches.
--
-- Invariants
--   * A horizon is valid only for the server start in which it was taken. first_unseen_xid() returns 0 for any other,
--     because restored rows may have the transaction IDs of another server.
--   * A horizon never covers the transaction that takes it, which may still write more rows (current_commit_horizon()).
--   * limit_ranges() returns a superset of its argument, so a search within the result misses nothing.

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

-- first_unseen_xid: returns the transaction ID from which on all rows are beyond a horizon; see current_commit_horizon().
--
-- That is 0 without a horizon, and after a restart: the rows may have been restored from a cluster with other IDs.
CREATE OR REPLACE FUNCTION pgcursus_internal.first_unseen_xid(_horizon pgcursus_internal.commit_horizon)
RETURNS xid8
LANGUAGE sql STABLE
RETURN CASE WHEN (_horizon).server_started_at = pg_postmaster_start_time() THEN (_horizon).next_xid ELSE '0' END;

-- limit_ranges: returns a superset of some offsets or times that has at most about twice _count ranges.
--
-- If there are more, only the widest gaps stay, between _count ranges.
CREATE OR REPLACE FUNCTION pgcursus_internal.limit_ranges(_ranges anymultirange, _count int)
RETURNS anymultirange
LANGUAGE plpgsql IMMUTABLE
AS $$
DECLARE
  _bytes_each CONSTANT int := 21;
BEGIN
  IF pg_column_size(_ranges) <= 2 * _count * _bytes_each THEN
    RETURN _ranges;
  END IF;
  RETURN (SELECT multirange(range_merge(_ranges)) - range_agg(w.gap)
            FROM (SELECT g.gap
                    FROM unnest(multirange(range_merge(_ranges)) - _ranges) AS g (gap)
                   ORDER BY upper(g.gap) - lower(g.gap) DESC
                   LIMIT _count - 1) w);
END
$$;

-- sweep_start: the time from which a housekeeping step searches an index on time for expired rows.
--
-- Arguments: _setting  the task's state_setting in housekeeping_tasks().
-- Returns:   -infinity, or the argument of the session's last end_sweep() while an old snapshot exists.
-- Errors:    none.
-- Tables:    as oldest_snapshot_age().
--
-- The next search from the start waits until the snapshots from before the last one have ended, because it would pass the
-- same dead rows. A row that appears behind the position, after a late commit or a step of the clock, is deleted by
-- that search. Its space could not have been reused earlier.
CREATE OR REPLACE FUNCTION pgcursus_internal.sweep_start(_setting text)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _state CONSTANT jsonb := nullif(current_setting(_setting, true), '')::jsonb;
  _age   CONSTANT int := age((_state ->> 'xid')::xid);
BEGIN
  IF _age >= 0 AND oldest_snapshot_age() > _age THEN
    RETURN coalesce((_state ->> 'position')::timestamptz, '-infinity');
  END IF;
  PERFORM set_config(_setting, jsonb_build_object('xid', pg_snapshot_xmax(pg_current_snapshot())::xid::text)::text, false);
  RETURN '-infinity'::timestamptz;
END
$$;

-- end_sweep: remembers how far a housekeeping step has searched since its call of sweep_start().
--
-- Arguments: _setting  as sweep_start(); _position  the step has dealt with the rows before this time.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.end_sweep(_setting text, _position timestamptz)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  PERFORM set_config(_setting, (current_setting(_setting)::jsonb || jsonb_build_object('position', _position))::text, false);
END
$$;

-- oldest_snapshot_age: the age() of the oldest xmin with which another session or a standby keeps dead rows of this database.
--
-- Returns:   NULL if there is none.
-- Errors:    none.
-- Tables:    pg_stat_activity, pg_replication_slots (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.oldest_snapshot_age()
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN greatest(
    (SELECT max(age(a.backend_xmin))
       FROM pg_stat_get_activity(NULL) a
      WHERE a.pid <> pg_backend_pid() AND a.usesysid IS NOT NULL  -- not autovacuum
        AND (a.datid IS NULL OR a.datid = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()))),
    (SELECT max(age(r.xmin)) FROM pg_replication_slots r));
END
$$;
