-- check_storage_limit: rejects new data while the installation exceeds max_storage_bytes.
--
-- Arguments: _percent  the share of the limit above which the caller's data is rejected; at least 100.
-- Errors:    configuration_limit_exceeded.
-- Tables:    storage_over_limit, broker_limits (read).
--
-- Hot paths test storage_over_limit themselves, and call this only if it is set.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_storage_limit(_percent int DEFAULT 100)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _used  CONSTANT bigint := pg_sequence_last_value('storage_over_limit');
  _limit bigint;
BEGIN
  IF _used > 0 THEN
    _limit := (SELECT l.max_storage_bytes FROM broker_limits l);
    IF _percent = 100 OR _used > _limit::numeric * _percent / 100 THEN
      RAISE EXCEPTION USING ERRCODE = 'configuration_limit_exceeded',
        MESSAGE = format('storage limit exceeded: %s bytes are in use, and max_storage_bytes is %s', _used, _limit),
        HINT = 'Delete topics, records, buckets or objects, shorten retention, or raise max_storage_bytes.';
    END IF;
  END IF;
END
$$;
