-- timestamp_lead: how many milliseconds the greatest record timestamp of a row is ahead of its append time.
--
-- Arguments: _topic; the others are the columns of record_batches.
-- Returns:   the lead, which is negative for older timestamps; NULL if the records have no timestamps.
-- Errors:    none.
-- Tables:    none.
--
-- For retention, the lead is capped at message.timestamp.after.max.ms. Only Kafka and REST producers are held to that
-- limit, and one wrong timestamp from another client must not block retention.
CREATE OR REPLACE FUNCTION pgcursus_internal.timestamp_lead(
  _topic pgcursus_internal.topic_definitions, _timestamps bigint[], _max_timestamp bigint, _appended_at timestamptz)
RETURNS bigint
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN _timestamps IS NOT NULL AND _max_timestamp > 0
              THEN least(_max_timestamp - (date_part('epoch', _appended_at) * 1000)::bigint,
                         coalesce((_topic.configs ->> 'message.timestamp.after.max.ms')::bigint,
                                  topic_config_default('message.timestamp.after.max.ms'))) END
$$;
