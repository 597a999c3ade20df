-- record_rules: a topic's limits on produced records, for the brokers' cache of topic definitions.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   max_batch_bytes (-1 if unset), max_ahead_ms, stamps_on_append (1 or 0), max_behind_ms, max_record_bytes,
--            the codec of compression.type as in record_batches.compression (-1: producer), its level (0 if unset),
--            is_packed (1 or 0).
-- Errors:    none.
-- Tables:    topic_definitions, topic_configs (read).
--
-- VOLATILE, so that it sees a topic that the calling statement has just created or changed.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_rules(_log_id bigint)
RETURNS bigint[]
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT ARRAY[coalesce(t.max_batch_bytes, -1), coalesce(t.max_ahead_ms, 3600000), t.stamps_on_append::int,
               coalesce(t.max_behind_ms, 9223372036854775807), coalesce(t.max_record_bytes, 2147483639),
               coalesce(array_position(ARRAY['uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'], c.value) - 1, -1),
               CASE WHEN l.value ~ '^-?[0-9]{1,6}$' THEN l.value::int ELSE 0 END, t.is_packed::int]
    FROM topic_definitions t
    LEFT JOIN topic_configs c ON c.topic_id = t.topic_id AND c.key = 'compression.type'
    LEFT JOIN topic_configs l ON l.topic_id = t.topic_id AND l.key = 'compression.' || c.value || '.level'
   WHERE t.log_id = _log_id
$$;
