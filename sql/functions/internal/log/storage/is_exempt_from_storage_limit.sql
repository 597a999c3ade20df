-- is_exempt_from_storage_limit: whether a batch of records is accepted although max_storage_bytes is exceeded.
--
-- Returns:   true if all records are tombstones for a compacted topic, and usage has grown by at most a quarter of the
--            limit since it was exceeded.
-- Tables:    topic_definitions, broker_limits, storage_over_limit, storage_first_over_limit (read).
--
-- The allowance does not count from the limit itself, because usage can be far above it at the first measurement.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_exempt_from_storage_limit(_log_id bigint, _keys bytea[], _payloads bytea[])
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = _log_id AND t.cleanup_policy LIKE '%compact')
     AND (SELECT bool_and(r.key IS NOT NULL AND r.payload IS NULL) FROM unnest(_keys, _payloads) AS r (key, payload)) IS TRUE
     AND (pg_sequence_last_value('storage_over_limit') - pg_sequence_last_value('storage_first_over_limit')
          > (SELECT l.max_storage_bytes / 4 FROM broker_limits l)) IS NOT TRUE
$$;
