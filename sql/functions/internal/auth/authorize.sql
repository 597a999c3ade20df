-- authorize: raises an error unless a caller may perform an operation on a resource.
-- Arguments: as find_denial().
-- Errors:    insufficient_privilege.
-- Tables:    as find_denial().
CREATE OR REPLACE FUNCTION pgcursus_internal.authorize(
  _caller pgcursus_internal.sql_caller, _operation text, _resource text, _name text,
  _topic pgcursus_internal.topic_definitions DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _denial CONSTANT text[] := find_denial(_caller, _operation, _resource, _name, _topic);
BEGIN
  IF _denial IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = _denial[1], HINT = _denial[2];
  END IF;
END
$$;
