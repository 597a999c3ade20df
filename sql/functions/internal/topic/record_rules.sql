-- record_rules: a topic's limits on produced records, for the brokers' cache of topic definitions.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   max_batch_bytes  -1 if unset; codec  that of compression.type as in record_batches.compression, or -1 for
--            producer; level  its level, 0 if unset; the others as in the broker's struct topic.
-- Errors:    none.
-- Tables:    topic_definitions (read).
--
-- VOLATILE, so that it sees a topic that the calling statement has just created or changed.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_rules(
  _log_id bigint, OUT max_batch_bytes int, OUT max_ahead_ms bigint, OUT max_behind_ms bigint, OUT max_record_bytes int,
  OUT stamps_on_append boolean, OUT codec int, OUT level int, OUT is_packed boolean, OUT is_tiered boolean)
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT coalesce(t.max_batch_bytes, -1),
         coalesce((t.configs ->> 'message.timestamp.after.max.ms')::bigint, topic_config_default('message.timestamp.after.max.ms')),
         coalesce((t.configs ->> 'message.timestamp.before.max.ms')::bigint, topic_config_default('message.timestamp.before.max.ms')),
         coalesce((t.configs ->> 'max.decompressed.message.bytes')::int, topic_config_default('max.decompressed.message.bytes')::int),
         t.stamps_on_append, coalesce(array_position(ARRAY['uncompressed', 'gzip', 'snappy', 'lz4', 'zstd'], c.codec) - 1, -1),
         coalesce((t.configs ->> ('compression.' || substring(c.codec FROM '^(gzip|lz4|zstd)$') || '.level'))::int, 0),
         t.is_packed, t.is_tiered
    FROM topic_definitions t, LATERAL (VALUES (t.configs ->> 'compression.type')) AS c (codec)
   WHERE t.log_id = _log_id
$$;
