-- store_for_role: verifies that the calling role may read or write an object store, and returns its name.
--
-- Errors:    undefined_object for an unknown store; insufficient_privilege if an ACL denies access.
-- Tables:    object_stores (read), and as acl_permits().
--
-- In ACLs a store is the topic _obj_NAME.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_for_role(_store text, _operation text)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM object_stores s WHERE s.name = _store) THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('object store "%s" does not exist', _store);
  END IF;
  PERFORM check_role_access('_obj_' || _store, _operation, format('object store "%s"', _store));
  RETURN _store;
END
$$;
