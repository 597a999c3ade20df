-- retention_rules: the limits that delete retention applies to a topic.
--
-- Arguments: _topic; _hours, _bytes  the broker's limits, used where the topic has none; -1: unlimited.
-- Returns:   one row, or none when the cleanup policy does not include delete:
--            period      retention.ms;
--            size_limit  retention.bytes; NULL: none. A segment is removed if the partition has that much without it.
--
-- PostgreSQL inlines this function into the calling query, which a SET clause would prevent.
CREATE OR REPLACE FUNCTION pgcursus_internal.retention_rules(_topic pgcursus_internal.topic_definitions, _hours bigint, _bytes bigint)
RETURNS TABLE (period interval, size_limit bigint)
LANGUAGE sql IMMUTABLE ROWS 1
AS $$
  SELECT pgcursus_internal.bounded_interval(nullif(coalesce(_topic.retention_ms, least(nullif(_hours, -1), 876600) * 3600000), -1)),
         nullif(greatest(coalesce(_topic.retention_bytes, _bytes), -1), -1)
   WHERE _topic.cleanup_policy LIKE 'delete%'
$$;
