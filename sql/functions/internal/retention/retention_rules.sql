-- retention_rules: the limits that delete retention applies to a topic, and their meaning.
--
-- Arguments: _topic; _hours, _bytes  the broker's limits, used where the topic has none.
-- Returns:   one row, or none when the cleanup policy does not include delete:
--            period           how long records are kept;
--            by_record_time   the period has the meaning of retention.ms: record timestamps count, and the active
--                             segment is closed when it has expired. Otherwise it has the meaning of retention_hours:
--                             only the time of appending counts, and only closed segments expire;
--            size_limit       in bytes; NULL: none;
--            size_is_floor    the limit has the meaning of retention.bytes: a segment is removed only if the partition
--                             still has size_limit bytes without it. Otherwise segments are removed while it has more.
-- Errors:    none.
-- Tables:    none.
--
-- A limit set on the topic follows the semantics of the protocol that set it. A limit inherited from the broker follows
-- those of the protocol that created the topic. PostgreSQL inlines this function into the calling query, which a SET
-- clause would prevent.
CREATE OR REPLACE FUNCTION pgcursus_internal.retention_rules(_topic pgcursus_internal.topic_definitions, _hours bigint, _bytes bigint)
RETURNS TABLE (period interval, by_record_time boolean, size_limit bigint, size_is_floor boolean)
LANGUAGE sql IMMUTABLE ROWS 1
AS $$
  SELECT pgcursus_internal.bounded_interval(
           CASE WHEN _topic.retention_ms IS NOT NULL THEN nullif(_topic.retention_ms, -1)
                ELSE least(coalesce(nullif(_topic.retention_hours, 0), _hours), 876600) * 3600000 END),
         _topic.retention_ms IS NOT NULL OR (_topic.retention_hours = 0 AND _topic.uses_configs),
         nullif(greatest(CASE WHEN _topic.retention_bytes <> 0 OR _topic.retention_bytes_is_floor
                              THEN _topic.retention_bytes ELSE _bytes END, -1), -1),
         _topic.retention_bytes_is_floor OR (_topic.retention_bytes = 0 AND _topic.uses_configs)
   WHERE _topic.cleanup_policy LIKE 'delete%'
$$;
