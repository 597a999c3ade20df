-- offset_fetch_error: validates the member ID and epoch of an OffsetFetch (KIP-848). Other group types ignore them.
--
-- Returns:   as member_epoch_error().
-- Tables:    group_definitions (read), and as member_epoch_error().
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_fetch_error(_group text, _member text, _epoch bigint)
RETURNS text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT member_epoch_error(g, _member, _epoch, NULL, NULL)
    FROM group_definitions g
   WHERE g.name = _group AND g.registered AND g.group_type IS NOT NULL
$$;
