-- create_bucket: creates a key-value bucket.
--
-- Arguments: bucket           the name, 1 to 1,000 bytes;
--            max_history      the number of entries retained per key;
--            max_value_bytes  the maximum value size; capped at 104,791,600, which fits the frames of all protocols;
--            ttl              the time after which entries expire; NULL, or 100 years or more: never;
--            if_not_exists    do nothing if the bucket exists.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.create_bucket('sessions', ttl => interval '1 hour');
-- Errors:    bucket_exists; bucket_rejected, with a reason; limit_exceeded, for a client of a broker.
-- Tables:    kv_buckets, kv_cleaner_states (written), and as charge_principal().
--
-- For administrators, who may grant it to other roles.
CREATE OR REPLACE FUNCTION pgcursus.create_bucket(
  bucket text, max_history int DEFAULT 1, max_value_bytes int DEFAULT 1048576, ttl interval DEFAULT NULL,
  if_not_exists boolean DEFAULT false)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _bucket_id  bigint;
  _expires_at timestamptz;
  _creator    text;
BEGIN
  PERFORM force_synchronous_commit();
  IF octet_length(create_bucket.bucket) NOT BETWEEN 1 AND 1000 OR create_bucket.bucket IS NULL THEN
    PERFORM raise_error('bucket_rejected', jsonb_build_object('reason', 'bucket name must have 1 to 1000 bytes'));
  ELSIF create_bucket.max_history < 1 OR create_bucket.max_value_bytes < 0 OR create_bucket.ttl <= interval '0' THEN
    PERFORM raise_error('bucket_rejected', jsonb_build_object(
      'reason', 'max_history and ttl must be positive, and max_value_bytes must not be negative'));
  END IF;
  INSERT INTO kv_buckets (name, bucket_id, max_history, max_value_bytes, ttl)
  VALUES (create_bucket.bucket, nextval('log_ids'), create_bucket.max_history,
          least(create_bucket.max_value_bytes, 104791600),
          CASE WHEN create_bucket.ttl < interval '100 years' THEN create_bucket.ttl END)
      ON CONFLICT DO NOTHING
  RETURNING bucket_id, clock_timestamp() + kv_buckets.ttl INTO _bucket_id, _expires_at;
  IF _bucket_id IS NOT NULL THEN
    _creator := charge_principal('max_topics', format('bucket "%s"', create_bucket.bucket));
    UPDATE kv_buckets b SET created_by = _creator WHERE b.bucket_id = _bucket_id;
    INSERT INTO kv_cleaner_states (bucket_id, expires_at) VALUES (_bucket_id, _expires_at);
    PERFORM audit('create_bucket', 'bucket', create_bucket.bucket, jsonb_build_object(
      'max_history', create_bucket.max_history, 'max_value_bytes', create_bucket.max_value_bytes, 'ttl', create_bucket.ttl));
  ELSIF NOT create_bucket.if_not_exists THEN
    PERFORM raise_error('bucket_exists', jsonb_build_object('bucket', create_bucket.bucket));
  END IF;
END
$$;
