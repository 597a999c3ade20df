-- source_policy: returns what a broker needs to authorize the readers of a dead-letter topic.
-- Returns:   the name, auth_policy and comma-separated read_acl of dead_letter_source(); NULL if there is none.
-- Tables:    as dead_letter_source().
CREATE OR REPLACE FUNCTION pgcursus_internal.source_policy(_topic text)
RETURNS text[]
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF NOT is_dead_letter_topic(_topic) THEN
    RETURN NULL;
  END IF;
  RETURN (SELECT ARRAY[s.name, s.auth_policy, array_to_string(s.read_acl, ',')] FROM dead_letter_source(_topic) s);
END
$$;
