-- lock_bucket: has the calling transaction alone give out a bucket's revisions, until it ends.
--
-- Arguments: _bucket_id;
--            _patience_ms  how long it waits for another that does; NULL: as long as lock_timeout allows.
-- Returns:   whether it has the bucket.
-- Errors:    lock_not_available after lock_timeout, without a patience of its own.
-- Tables:    none.
--
-- Another node has a bucket for some milliseconds, and stands in the same line. An application has it for as long as its
-- transaction takes: a node that waited for that would keep its clients from all other buckets.
CREATE OR REPLACE FUNCTION pgcursus.lock_bucket(_bucket_id bigint, _patience_ms int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _key bigint := partition_lock_key(_bucket_id, 0);
BEGIN
  IF pg_try_advisory_xact_lock(_key) THEN
    RETURN true;
  ELSIF _patience_ms IS NULL THEN
    PERFORM pg_advisory_xact_lock(_key);
    RETURN true;
  ELSIF _patience_ms = 0 THEN
    RETURN false;
  END IF;
  BEGIN
    PERFORM set_config('lock_timeout', _patience_ms::text, true);
    PERFORM pg_advisory_xact_lock(_key);
    RETURN true;
  EXCEPTION WHEN lock_not_available THEN
    RETURN false;
  END;
END
$$;
