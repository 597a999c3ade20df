-- remove_overdue_members: takes the members out of a group that have been silent for too long.
--
-- Arguments: _group_id            the group, which is locked;
--            _session_timeout_ms  how long a member may be silent that has no timeout of its own.
-- Returns:   how many were removed; the caller rebalances.
-- Errors:    none.
-- Tables:    group_members (written), member_beats (read).
CREATE OR REPLACE FUNCTION pgcursus.remove_overdue_members(_group_id bigint, _session_timeout_ms bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _before  timestamptz := overdue_before(_session_timeout_ms);
  _member  group_members;
  _removed bigint := 0::bigint;
BEGIN
  FOR _member IN SELECT m.* FROM group_members m WHERE m.group_id = _group_id AND is_overdue(m, _before) FOR UPDATE LOOP
    -- Again, as who had the row's lock may have written a heartbeat.
    DELETE FROM group_members m WHERE m.group_id = _group_id AND m.member_id = _member.member_id AND is_overdue(m, _before);
    _removed := _removed + FOUND::int;
  END LOOP;
  RETURN _removed;
END
$$;
