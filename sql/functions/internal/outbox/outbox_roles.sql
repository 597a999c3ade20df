-- outbox_roles: returns the roles that must be allowed to write to the topic of a table's outbox.
-- Returns:   the table's owner. Unless the owner has approved the outbox, also every role that could have created it.
-- The privilege TRIGGER suffices to create a trigger, and PostgreSQL does not record who did. Only the owner can set the
-- comment of a trigger, which outbox() does.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_roles(_source regclass, _topic text)
RETURNS name[]
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _owner name;
BEGIN
  SELECT pg_get_userbyid(c.relowner) INTO _owner FROM pg_class c WHERE c.oid = _source;
  IF EXISTS (SELECT
               FROM pg_trigger g
               JOIN pg_description d ON (d.objoid, d.classoid, d.objsubid) = (g.oid, 'pg_trigger'::regclass::oid, 0)
              WHERE g.tgrelid = _source AND d.description = outbox_approval(_topic)) THEN
    RETURN ARRAY[_owner];
  END IF;
  RETURN _owner || ARRAY(SELECT r.rolname
                           FROM pg_roles r
                          WHERE r.rolname <> _owner AND NOT r.rolsuper AND has_table_privilege(r.oid, _source, 'TRIGGER')
                            AND has_function_privilege(r.oid, 'publish_rows()', 'EXECUTE'));
END
$$;
