-- leave_group: removes a member and rebalances its group. _topic and _generation are checked unless NULL.
--
-- Errors:    PC001 as require_group_topic() and check_member(); serialization_failure.
-- Tables:    group_definitions, group_members (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.leave_group(
  _group text, _member text, _topic text, _generation bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _current pgcursus_internal.group_definitions;
BEGIN
  _current := lock_group(_group);
  PERFORM require_group_topic(_current, _topic);
  PERFORM check_member(_current, _group, _member, _generation);
  DELETE FROM group_members m WHERE m.group_id = _current.group_id AND m.member_id = _member;
  PERFORM rebalance_group(_group);
END
$$;
