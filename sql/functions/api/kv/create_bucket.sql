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
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.create_bucket_as(
    pgcursus_internal.caller_ticket(), bucket, max_history, max_value_bytes, ttl, if_not_exists);
END
$$;
