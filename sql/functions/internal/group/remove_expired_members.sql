-- remove_expired_members: removes the timed-out members of a locked group and returns their number.
--
-- Tables:    group_members (written), member_heartbeats (read).
--
-- The caller rebalances. _session_timeout_ms is the default for members without their own; NULL: they stay.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_expired_members(_group_id bigint, _session_timeout_ms bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _before  timestamptz := member_expiry_cutoff(_session_timeout_ms);
  _member  group_members;
  _removed bigint := 0::bigint;
BEGIN
  FOR _member IN SELECT m.* FROM group_members m WHERE m.group_id = _group_id AND is_member_expired(m, _before) FOR UPDATE LOOP
    -- Recheck: the previous holder of the row lock may have written a heartbeat.
    DELETE FROM group_members m WHERE m.group_id = _group_id AND m.member_id = _member.member_id AND is_member_expired(m, _before);
    _removed := _removed + FOUND::int;
  END LOOP;
  RETURN _removed;
END
$$;
