-- bucket_for_role: returns a bucket that a caller may read or write, according to _operation.
--
-- Errors:    undefined_object for an unknown bucket; insufficient_privilege if an ACL denies access.
-- Tables:    kv_buckets (read), and as find_denial().
--
CREATE OR REPLACE FUNCTION pgcursus_internal.bucket_for_role(_caller pgcursus_internal.sql_caller, _operation text, _bucket text)
RETURNS pgcursus_internal.kv_buckets
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found kv_buckets;
BEGIN
  PERFORM authorize(_caller, _operation, 'bucket', _bucket);
  SELECT b.* INTO _found FROM kv_buckets b WHERE b.name = _bucket;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('bucket "%s" does not exist', _bucket);
  END IF;
  RETURN _found;
END
$$;
