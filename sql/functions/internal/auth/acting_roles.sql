-- acting_roles: returns the roles whose rights limit code that PostgreSQL runs as _role.
-- Returns:   sql_role(), and also _role unless it is that role or a member of the schema's owner role.
-- Code gets only the rights that both have. A SECURITY DEFINER function of an application thus neither lends its owner's
-- rights nor borrows those of the session.
CREATE OR REPLACE FUNCTION pgcursus_internal.acting_roles(_role name)
RETURNS name[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _session CONSTANT name := sql_role();
BEGIN
  IF _role = _session OR pg_has_role(_role, current_user, 'USAGE') THEN
    RETURN ARRAY[_session];
  END IF;
  RETURN ARRAY[_session, _role];
END
$$;
