-- visible_members: describe_members() for the views. They call it as their reader, who can thus call it directly too.
-- Arguments: _ticket  from caller_ticket().
-- Returns:   no rows if the ticket's role may not describe the group. The views also check the session's role.
-- Tables:    group_definitions (read), and as describe_members().
CREATE OR REPLACE FUNCTION pgcursus_internal.visible_members(_ticket text, _group text)
RETURNS TABLE (
  member text, instance_id text, client_id text, host text, partitions bigint, assignment jsonb, joined_at timestamptz,
  last_heartbeat timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM verified_caller(_ticket);
  IF find_denial(caller_with_roles(ARRAY[substr(_ticket, 65)::name]), 'describe_group', 'group', _group) IS NULL THEN
    RETURN QUERY SELECT m.* FROM group_definitions g, describe_members(g) m WHERE g.name = _group AND g.registered;
  END IF;
END
$$;
