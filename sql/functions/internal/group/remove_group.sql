-- remove_group: deletes an empty group and its offsets.
--
-- Errors:    PC001 group_not_found {group}, group_in_use {group}: it has members; serialization_failure.
-- Tables:    group_definitions, group_members (written), and as is_group_occupied().
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_group(_group text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _current pgcursus_internal.group_definitions := lock_group(_group);
BEGIN
  IF _current.registered IS NOT TRUE THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  ELSIF _current.selector = 'members' AND _current.group_type IS NULL THEN
    -- Clients that have only received their member ID do not count, as in live_members().
    DELETE FROM group_members m WHERE m.group_id = _current.group_id AND m.protocols IS NULL;
  END IF;
  IF is_group_occupied(_current) THEN
    PERFORM raise_error('group_in_use', jsonb_build_object('group', _group));
  END IF;
  PERFORM retire_group(_group);
  PERFORM audit('delete_group', 'group', _group);
END
$$;
