-- record_rules: a topic's limits on produced records, for the brokers' cache of topic definitions.
--
-- Arguments: _log_id  the topic's log.
-- Returns:   max_batch_bytes (-1 if unset), max_ahead_ms, stamps_on_append (1 or 0), max_behind_ms, max_record_bytes.
-- Errors:    none.
-- Tables:    topic_definitions (read).
--
-- VOLATILE, so that it sees a topic that the calling statement has just created or changed.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_rules(_log_id bigint)
RETURNS bigint[]
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT ARRAY[coalesce(t.max_batch_bytes, -1), coalesce(t.max_ahead_ms, 3600000), t.stamps_on_append::int,
               coalesce(t.max_behind_ms, 9223372036854775807), coalesce(t.max_record_bytes, 2147483639)]
    FROM topic_definitions t
   WHERE t.log_id = _log_id
$$;
