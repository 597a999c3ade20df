-- roll_time: when the active segment of a partition is closed because of its age.
--
-- Arguments: _topic, _partition; _active_base, _active_since  the active segment, as in cleaner_states;
--            _roll_ms  the broker's default, used if the topic does not set segment.ms.
-- Returns:   the time; NULL when the active segment is empty.
-- Errors:    none.
-- Tables:    none.
--
-- In a compacted topic max.compaction.lag.ms also limits the age (KIP-354), and in a tiered topic local.retention.ms,
-- down to a minute. A topic that sets retention.ms but not segment.ms rolls after that time, down to 10 s. Otherwise a
-- partition that is never idle would keep its records for the broker's segment time, by default a week.
--
-- The jitter is a hash of the segment's position, so every caller computes the same time.
CREATE OR REPLACE FUNCTION pgcursus_internal.roll_time(
  _topic pgcursus_internal.topic_definitions, _partition int, _active_base bigint, _active_since timestamptz, _roll_ms bigint)
RETURNS timestamptz
LANGUAGE sql STABLE
AS $$
  SELECT _active_since + pgcursus_internal.bounded_interval(least(
           coalesce(_topic.segment_ms, _roll_ms)
           - CASE WHEN _topic.segment_jitter_ms > 0
                  THEN abs(hashint8extended(_active_base, pgcursus_internal.partition_lock_key(_topic.log_id, _partition))
                           % least(_topic.segment_jitter_ms, coalesce(_topic.segment_ms, _roll_ms)))
                  ELSE 0 END,
           CASE WHEN _topic.cleanup_policy LIKE '%compact' THEN _topic.max_compaction_lag_ms
                WHEN _topic.is_tiered AND (_topic.configs ->> 'local.retention.ms')::bigint >= 0
                THEN greatest((_topic.configs ->> 'local.retention.ms')::bigint, 60000) END,
           CASE WHEN _topic.cleanup_policy = 'delete' AND _topic.segment_ms IS NULL AND _topic.retention_ms >= 0
                THEN greatest(_topic.retention_ms, 10000) END))
$$;
