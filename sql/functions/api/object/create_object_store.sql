-- create_object_store: creates an object store if it does not exist.
--
-- Arguments: store  the name, 1 to 1,000 bytes.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.create_object_store('backups');
-- Errors:    object_rejected, with a reason; limit_exceeded, for a client of a broker.
-- Tables:    object_stores (written), and as charge_principal().
--
-- For administrators, who may grant it to other roles.
CREATE OR REPLACE FUNCTION pgcursus.create_object_store(store text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _creator text;
BEGIN
  PERFORM force_synchronous_commit();
  IF coalesce(octet_length(create_object_store.store), 0) NOT BETWEEN 1 AND 1000 THEN
    PERFORM raise_error('object_rejected', jsonb_build_object('reason', 'object store name must have 1 to 1000 bytes'));
  END IF;
  INSERT INTO object_stores (name) VALUES (create_object_store.store) ON CONFLICT DO NOTHING;
  IF FOUND THEN
    _creator := charge_principal('max_topics', format('object store "%s"', create_object_store.store));
    UPDATE object_stores s SET created_by = _creator WHERE s.name = create_object_store.store;
    PERFORM audit('create_object_store', 'object_store', create_object_store.store);
  END IF;
END
$$;
