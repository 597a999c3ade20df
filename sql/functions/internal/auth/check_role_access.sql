-- check_role_access: raises an error if the ACLs deny the calling role access to a bucket or an object store.
--
-- Arguments: _resource   the topic name that represents the bucket or store in ACLs;
--            _operation  read or write;
--            _shown      how the error message names the resource, such as 'bucket "settings"'.
-- Errors:    insufficient_privilege.
-- Tables:    as acl_permits().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_role_access(_resource text, _operation text, _shown text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF NOT coalesce(acl_permits(_resource, _operation, sql_role()), true) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('the ACL of %s denies %s access to role "%s"', _shown, _operation, sql_role()),
      HINT = format('Add an ACL entry for principal "User:role:%s" on topic "%s".', sql_role(), _resource);
  END IF;
END
$$;
