-- sync_group: returns a member's assignment and records a heartbeat. _topic and _generation are checked unless NULL.
--
-- Errors:    PC001 as require_group_topic() and check_member(); serialization_failure.
-- Tables:    group_definitions (read), group_members (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.sync_group(
  _group text, _member text, _topic text, _generation bigint)
RETURNS SETOF pgcursus_internal.member_assignment
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current pgcursus_internal.group_definitions;
BEGIN
  -- The share lock keeps the generation and members stable at any isolation level.
  SELECT g.* INTO _current FROM group_definitions g WHERE g.name = _group FOR SHARE;
  PERFORM require_group_topic(_current, _topic);
  PERFORM check_member(_current, _group, _member, _generation);
  UPDATE group_members m SET last_heartbeat = clock_timestamp()
   WHERE m.group_id = _current.group_id AND m.member_id = _member;
  RETURN QUERY SELECT a.* FROM assignment_of(_group, _member, _topic) a;
END
$$;
