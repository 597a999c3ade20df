-- roll_bytes: the size at which the active segment of a partition is closed.
--
-- Arguments: _topic; _segment_bytes  the broker's default, used if the topic does not set segment.bytes.
-- Returns:   the size. In a tiered topic it is at most 64 MiB, because only closed segments are uploaded.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.roll_bytes(_topic pgcursus_internal.topic_definitions, _segment_bytes bigint)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT least(coalesce(_topic.segment_bytes, _segment_bytes), CASE WHEN _topic.is_tiered THEN 67108864 END)
$$;
