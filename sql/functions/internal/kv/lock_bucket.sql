-- lock_bucket: takes the transaction-level lock that serializes a bucket's revisions.
--
-- Arguments: _timeout_ms  the maximum wait; NULL: lock_timeout applies.
-- Returns:   false on timeout.
-- Errors:    lock_not_available if _timeout_ms is NULL and lock_timeout expires.
--
-- Brokers hold the lock for milliseconds, but an application holds it for its whole transaction. Brokers therefore wait
-- only briefly, so that other buckets are not blocked.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_bucket(_bucket_id bigint, _timeout_ms int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _key bigint := partition_lock_key(_bucket_id, 0);
BEGIN
  IF pg_try_advisory_xact_lock(_key) THEN
    RETURN true;
  ELSIF _timeout_ms IS NULL THEN
    PERFORM pg_advisory_xact_lock(_key);
    RETURN true;
  ELSIF _timeout_ms = 0 THEN
    RETURN false;
  END IF;
  BEGIN
    PERFORM set_config('lock_timeout', _timeout_ms::text, true);
    PERFORM pg_advisory_xact_lock(_key);
    RETURN true;
  EXCEPTION WHEN lock_not_available THEN
    RETURN false;
  END;
END
$$;
