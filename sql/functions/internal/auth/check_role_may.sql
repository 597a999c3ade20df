-- check_role_may: refuses the calling SQL user what ACLs deny him.
--
-- Arguments: _resource   the name of the topic that stands for something else there;
--            _operation  read or write;
--            _shown      what it is: 'bucket settings'.
-- Returns:   nothing.
-- Errors:    insufficient_privilege.
-- Tables:    as acl_permits().
CREATE OR REPLACE FUNCTION pgcursus.check_role_may(_resource text, _operation text, _shown text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF NOT coalesce(acl_permits(_resource, _operation, sql_role()), true) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('the ACL of %s denies the right to %s to role %s', _shown, _operation, sql_role()),
      HINT = format('An administrator may allow it to User:role:%s, for the topic %s.', sql_role(), _resource);
  END IF;
END
$$;
