-- store_named: returns the ID of an object store.
--
-- Errors:    store_not_found.
-- Tables:    object_stores (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_named(_store text)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _store_id bigint;
BEGIN
  SELECT s.store_id INTO _store_id FROM object_stores s WHERE s.name = _store;
  IF NOT FOUND THEN
    PERFORM raise_error('store_not_found', jsonb_build_object('store', _store));
  END IF;
  RETURN _store_id;
END
$$;
