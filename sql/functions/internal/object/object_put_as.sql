-- object_put_as: implements object_put() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_put_as(
  _ticket text, store text, name text, data bytea, content_type text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM put_object(store_for_role(verified_caller(_ticket), 'write_store', object_put_as.store),
                     object_put_as.name, object_put_as.content_type, coalesce(object_put_as.data, ''));
  RETURN coalesce(octet_length(object_put_as.data), 0)::bigint;
END
$$;
