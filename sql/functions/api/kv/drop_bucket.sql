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
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.drop_bucket_as(pgcursus_internal.caller_ticket(), bucket);
END
$$;
