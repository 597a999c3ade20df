-- sweep_start: the time from which a housekeeping step searches an index on time for expired rows.
--
-- Arguments: _setting  the task's state_setting in housekeeping_tasks().
-- Returns:   -infinity, or the argument of the session's last end_sweep() while an old snapshot exists.
-- Errors:    none.
-- Tables:    pg_stat_activity, pg_replication_slots (read).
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
  IF _age >= 0 AND EXISTS (
       SELECT
         FROM pg_stat_get_activity(NULL) a
        WHERE age(a.backend_xmin) > _age AND a.pid <> pg_backend_pid() AND a.usesysid IS NOT NULL  -- not autovacuum
          AND (a.datid IS NULL OR a.datid = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()))
        UNION ALL
       SELECT FROM pg_replication_slots r WHERE age(r.xmin) > _age) THEN
    RETURN coalesce((_state ->> 'position')::timestamptz, '-infinity');
  END IF;
  PERFORM set_config(_setting, jsonb_build_object('xid', pg_snapshot_xmax(pg_current_snapshot())::xid::text)::text, false);
  RETURN '-infinity'::timestamptz;
END
$$;
