-- check_group_topic: rejects a request whose topic does not belong to its group.
--
-- Errors:    PC001 as require_group_topic().
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_group_topic(_group text, _topic text)
RETURNS void
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _found pgcursus_internal.group_definitions;
BEGIN
  SELECT g.* INTO _found FROM group_definitions g WHERE g.name = _group AND g.registered;
  PERFORM require_group_topic(_found, group_topic(_found.topics, _topic));
END
$$;
