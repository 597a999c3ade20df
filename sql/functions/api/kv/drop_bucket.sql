-- drop_bucket: deletes a key-value bucket and its entries, and ends its watches.
--
-- Arguments: bucket.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.drop_bucket('sessions');
-- Errors:    bucket_not_found; lock_not_available after lock_timeout.
-- Tables:    kv_buckets (written).
--
-- For administrators, who may grant it to other roles. Housekeeping reclaims the space.
CREATE OR REPLACE FUNCTION pgcursus.drop_bucket(bucket text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _bucket_id bigint;
BEGIN
  SELECT b.bucket_id INTO _bucket_id FROM kv_buckets b WHERE b.name = drop_bucket.bucket;
  IF FOUND THEN
    PERFORM lock_bucket(_bucket_id, NULL);
    DELETE FROM kv_buckets b WHERE b.bucket_id = _bucket_id;
  END IF;
  IF NOT FOUND THEN
    PERFORM raise_error('bucket_not_found', jsonb_build_object('bucket', drop_bucket.bucket));
  END IF;
  PERFORM audit('delete_bucket', 'bucket', drop_bucket.bucket);
  PERFORM notify_brokers('control', 'log ' || _bucket_id);
END
$$;
