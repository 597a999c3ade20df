-- choose_probe_object: names the object with which `pgcursus doctor` tests a store.
--
-- Arguments: _address  of the broker's store.
-- Returns:   key        a new key if the broker may write, and otherwise that of the object "owner";
--            may_write  true if the database owns the store, or is writing its first token.
-- Tables:    remote_store (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.choose_probe_object(_address text, OUT key text, OUT may_write boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  may_write := owns_remote_store(_address) OR EXISTS (SELECT FROM remote_store s WHERE s.state = 'new');
  key := cluster_id() || CASE WHEN may_write THEN '/probe-' || gen_random_uuid() ELSE '/owner' END;
END
$$;
