-- choose_probe_object: names the object with which `pgcursus doctor` tests a store.
--
-- Arguments: _url  the broker's store.
-- Returns:   key        a new key if the broker may write, and otherwise that of the object "owner";
--            may_write  true in the states in which brokers write that object; see check_remote_store().
-- Tables:    remote_store (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.choose_probe_object(_url text, OUT key text, OUT may_write boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
BEGIN
  may_write := EXISTS (SELECT FROM remote_store s JOIN server_identity() USING (database_identity, run_identity)
                        WHERE s.state IN ('new', 'claiming', 'owner') AND s.url = _url);
  key := cluster_id() || CASE WHEN may_write THEN '/probe-' || gen_random_uuid() ELSE '/owner' END;
END
$$;
