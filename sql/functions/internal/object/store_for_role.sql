-- store_for_role: looks whether the calling SQL user may use a store.
--
-- Arguments: _store      its name;
--            _operation  read or write.
-- Returns:   its name.
-- Errors:    undefined_object for an unknown store; insufficient_privilege where an ACL says no.
-- Tables:    object_stores (read), and as acl_permits().
--
-- To ACLs a store is a topic with _obj_ before its name.
CREATE OR REPLACE FUNCTION pgcursus.store_for_role(_store text, _operation text)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM object_stores s WHERE s.name = _store) THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('object store %s does not exist', coalesce(quote_literal(_store), 'NULL'));
  END IF;
  PERFORM check_role_may('_obj_' || _store, _operation, 'object store ' || _store);
  RETURN _store;
END
$$;
