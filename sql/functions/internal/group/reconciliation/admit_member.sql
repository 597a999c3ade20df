-- admit_member: adds a joining member to a locked group, or gives it the row of the static member that it replaces.
--
-- Arguments: _m  the result of identify_member().
-- Returns:   the member's row. A new member has epoch 0 and no subscription.
-- Errors:    as check_group_size().
-- Tables:    group_members (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.admit_member(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _member text, _instance text)
RETURNS pgcursus_internal.group_members
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _m.member_id IS NULL THEN
    PERFORM check_group_size(_g);
    INSERT INTO group_members AS m (group_id, member_id, instance_id, member_epoch)
    VALUES (_g.group_id, _member, _instance, 0)
    RETURNING m.* INTO _m;
  ELSE
    IF _m.member_id <> _member THEN
      PERFORM notify_brokers('control', 'group ' || _g.name);  -- fences the old member ID
    END IF;
    UPDATE group_members m
       SET (member_id, instance_id, member_epoch, last_heartbeat) =
           (_member, coalesce(_instance, m.instance_id), greatest(m.member_epoch, 0), clock_timestamp())
     WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id
    RETURNING m.* INTO _m;
  END IF;
  RETURN _m;
END
$$;
