-- bucket_for_role: returns a bucket that the calling role may read or write, according to _operation.
--
-- Errors:    undefined_object for an unknown bucket; insufficient_privilege if an ACL denies access.
-- Tables:    kv_buckets (read), and as acl_permits().
--
-- In ACLs a bucket is the topic _kv_NAME.
CREATE OR REPLACE FUNCTION pgcursus_internal.bucket_for_role(_bucket text, _operation text)
RETURNS pgcursus_internal.kv_buckets
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found kv_buckets;
BEGIN
  SELECT b.* INTO _found FROM kv_buckets b WHERE b.name = _bucket;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('bucket "%s" does not exist', _bucket);
  END IF;
  PERFORM check_role_access('_kv_' || _bucket, _operation, format('bucket "%s"', _bucket));
  RETURN _found;
END
$$;
