-- salted_log_ids: salted_log_id() for each element of an array.
--
-- Tables:    as salted_log_id().
CREATE OR REPLACE FUNCTION pgcursus_internal.salted_log_ids(_log_ids bigint[])
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE STRICT SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN ARRAY(SELECT salted_log_id(l.log_id) FROM unnest(_log_ids) WITH ORDINALITY AS l (log_id, n) ORDER BY l.n);
END
$$;
