-- finish_deletions: forgets objects that a broker has deleted from the store.
--
-- Arguments: _keys  from begin_deletions().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    remote_objects (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.finish_deletions(_keys text[])
RETURNS void
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  DELETE FROM remote_objects o WHERE o.key = ANY (_keys) AND o.deleting_until IS NOT NULL
$$;
