-- check_group_size: checks that a locked group has room for one more member, by the limit of the joining client.
--
-- Errors:    PC001 group_full {limit, maximum, reason}.
-- Tables:    group_members (read), and as principal_limit().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_group_size(_group pgcursus_internal.group_definitions)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _maximum CONSTANT bigint := principal_limit(current_client() ->> 'user', 'max_group_members');
BEGIN
  IF (SELECT count(*) FROM group_members m WHERE m.group_id = _group.group_id) >= _maximum THEN
    PERFORM raise_error('group_full', jsonb_build_object(
      'limit', 'max_group_members', 'maximum', _maximum,
      'reason', format('cannot join group "%s": it has reached max_group_members (%s)', _group.name, _maximum)));
  END IF;
END
$$;
