-- bucket_for_role: a bucket that the calling SQL user may use.
--
-- Arguments: _bucket     its name;
--            _operation  read or write.
-- Returns:   its row.
-- Errors:    undefined_object for an unknown bucket; insufficient_privilege where an ACL says no.
-- Tables:    kv_buckets (read), and as acl_permits().
--
-- To ACLs a bucket is a topic with _kv_ before its name.
CREATE OR REPLACE FUNCTION pgcursus.bucket_for_role(_bucket text, _operation text)
RETURNS pgcursus.kv_buckets
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _found kv_buckets;
BEGIN
  SELECT b.* INTO _found FROM kv_buckets b WHERE b.name = _bucket;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('bucket %s does not exist', coalesce(quote_literal(_bucket), 'NULL'));
  END IF;
  PERFORM check_role_may('_kv_' || _bucket, _operation, 'bucket ' || _bucket);
  RETURN _found;
END
$$;
