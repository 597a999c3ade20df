-- create_object_store_as: implements create_object_store() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.create_object_store_as(_ticket text, store text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _creator pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.create_object_store');
  PERFORM force_synchronous_commit();
  IF coalesce(octet_length(create_object_store_as.store), 0) NOT BETWEEN 1 AND 1000 THEN
    PERFORM raise_error('object_rejected', jsonb_build_object('reason', 'object store name must have 1 to 1000 bytes'));
  END IF;
  INSERT INTO object_stores (name) VALUES (create_object_store_as.store) ON CONFLICT DO NOTHING;
  IF FOUND THEN
    _creator := charge_principal('max_topics', format('object store "%s"', create_object_store_as.store));
    UPDATE object_stores s SET created_by = _creator WHERE s.name = create_object_store_as.store;
    PERFORM audit('create_object_store', 'object_store', create_object_store_as.store);
  END IF;
END
$$;
