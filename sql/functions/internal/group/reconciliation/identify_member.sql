-- identify_member: finds the sender of a heartbeat in a locked group, and checks its instance ID and member epoch.
--
-- Arguments: _epoch  0: joining; negative: leaving;
--            _sources, _partitions  the partitions that the member reports as owned; NULL: not reported.
-- Returns:   status  NULL, unknown_member, fenced_instance, unreleased_instance or fenced_epoch;
--            member  its row. For a joining member, NULL or the row of the static member that it replaces.
-- Tables:    group_members, group_assignments (read).
--
-- The previous epoch is accepted from a member that owns nothing outside its assignment: its last response was lost.
CREATE OR REPLACE FUNCTION pgcursus_internal.identify_member(
  _g pgcursus_internal.group_definitions, _member text, _instance text, _epoch bigint, _sources bigint[],
  _partitions int[], OUT status text, OUT member pgcursus_internal.group_members)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _instance IS NOT NULL THEN
    SELECT m.* INTO member FROM group_members m WHERE m.group_id = _g.group_id AND m.instance_id = _instance;
  END IF;
  IF _instance IS NULL OR (_epoch = 0 AND member.member_id IS NULL) THEN
    SELECT m.* INTO member FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member;
  END IF;
  IF _epoch = 0 THEN
    IF member.member_id <> _member THEN
      status := CASE WHEN member.member_epoch <> -2 AND member.protocols IS NULL THEN 'unreleased_instance'
                     WHEN EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member)
                       THEN 'fenced_instance' END;
    END IF;
  ELSIF member.member_id IS NULL THEN
    status := 'unknown_member';
  ELSIF member.member_id <> _member THEN
    status := 'fenced_instance';
  ELSIF _epoch > 0 AND _epoch <> member.member_epoch THEN
    IF _epoch > member.member_epoch OR _epoch IS DISTINCT FROM member.previous_epoch OR _sources IS NULL
       OR EXISTS (SELECT * FROM unnest(_sources, _partitions)
                  EXCEPT
                  SELECT a.source_id, a.partition
                    FROM group_assignments a
                   WHERE a.group_id = _g.group_id AND a.owner = _member AND NOT a.is_revoking) THEN
      status := 'fenced_epoch';
    END IF;
  END IF;
END
$$;
