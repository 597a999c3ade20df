-- record_rules: a topic's limits on produced records, for the brokers' cache of topic definitions.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   max_batch_bytes (-1 if unset), max_ahead_ms, stamps_on_append (1 or 0), max_behind_ms, max_record_bytes,
--            the codec of compression.type as in record_batches.compression (-1: producer), its level (0 if unset),
--            is_packed and is_tiered (1 or 0).
-- Errors:    none.
-- Tables:    topic_definitions (read).
--
-- VOLATILE, so that it sees a topic that the calling statement has just created or changed.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_rules(_log_id bigint)
RETURNS bigint[]
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
AS $$
  SELECT ARRAY[coalesce(t.max_batch_bytes, -1), coalesce((t.configs ->> 'message.timestamp.after.max.ms')::bigint, 3600000),
               t.stamps_on_append::int,
               coalesce((t.configs ->> 'message.timestamp.before.max.ms')::bigint, 9223372036854775807),
               coalesce((t.configs ->> 'max.decompressed.message.bytes')::int, 2147483639),
               coalesce(array_position(ARRAY['uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'], c.codec) - 1, -1),
               coalesce((t.configs ->> ('compression.' || substring(c.codec FROM '^(gzip|lz4|zstd)$') || '.level'))::int, 0),
               t.is_packed::int, t.is_tiered::int]
    FROM topic_definitions t, LATERAL (VALUES (t.configs ->> 'compression.type')) AS c (codec)
   WHERE t.log_id = _log_id
$$;
