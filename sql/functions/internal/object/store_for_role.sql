-- store_for_role: verifies that a caller may read or write an object store, and returns its name.
--
-- Errors:    undefined_object for an unknown store; insufficient_privilege if an ACL denies access.
-- Tables:    object_stores (read), and as find_denial().
--
CREATE OR REPLACE FUNCTION pgcursus_internal.store_for_role(_caller pgcursus_internal.sql_caller, _operation text, _store text)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM authorize(_caller, _operation, 'store', _store);
  IF NOT EXISTS (SELECT FROM object_stores s WHERE s.name = _store) THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('object store "%s" does not exist', _store);
  END IF;
  RETURN _store;
END
$$;
