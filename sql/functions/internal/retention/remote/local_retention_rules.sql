-- local_retention_rules: the limits beyond which a tiered topic's records are kept only in remote storage (KIP-405).
--
-- Arguments: _topic.
-- Returns:   one row, or none unless the topic uploads its segments. The columns are those of retention_rules(), and NULL
--            if there is no local limit. That includes -2, because the topic's own limit then removes the records first.
CREATE OR REPLACE FUNCTION pgcursus_internal.local_retention_rules(_topic pgcursus_internal.topic_definitions)
RETURNS TABLE (period interval, size_limit bigint)
LANGUAGE sql IMMUTABLE ROWS 1
AS $$
  SELECT CASE WHEN c.ms >= 0 THEN pgcursus_internal.bounded_interval(c.ms) END, CASE WHEN c.bytes >= 0 THEN c.bytes END
    FROM (VALUES ((_topic.configs ->> 'local.retention.ms')::bigint, (_topic.configs ->> 'local.retention.bytes')::bigint))
         AS c (ms, bytes)
   WHERE _topic.is_tiered AND (_topic.configs ->> 'remote.log.copy.disable')::boolean IS NOT TRUE
$$;
