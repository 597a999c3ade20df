-- bucket_named: returns a bucket by name.
--
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.bucket_named(_bucket text)
RETURNS pgcursus_internal.kv_buckets
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found kv_buckets;
BEGIN
  SELECT b.* INTO _found FROM kv_buckets b WHERE b.name = _bucket;
  IF NOT FOUND THEN
    PERFORM raise_error('bucket_not_found', jsonb_build_object('bucket', _bucket));
  END IF;
  RETURN _found;
END
$$;
