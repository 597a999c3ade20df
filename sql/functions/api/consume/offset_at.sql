-- offset_at: finds the first offset of a partition that was appended at or after a given time.
--
-- Arguments: topic, partition; since  the time.
-- Returns:   the offset; the log end offset if nothing has been appended since.
-- Example:   SELECT * FROM pgcursus.read('orders', 0, pgcursus.offset_at('orders', 0, 'yesterday'));
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic;
--            invalid_parameter_value for an unknown partition or a NULL time.
-- Tables:    topic_definitions, partition_states, record_batches (read).
--
-- It uses the append time, not the record timestamp, so a producer with a wrong clock cannot affect the result.
CREATE OR REPLACE FUNCTION pgcursus.offset_at(topic text, partition int, since timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _log_id bigint := (readable_topic(offset_at.topic, coalesce(offset_at.partition, -1))).log_id;
BEGIN
  IF offset_at.since IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'since must not be null';
  END IF;
  RETURN offset_appended_at(_log_id, offset_at.partition,
                            (SELECT p.earliest_offset FROM partition_states p
                              WHERE p.log_id = _log_id AND p.partition = offset_at.partition),
                            partition_end(_log_id, offset_at.partition), offset_at.since);
END
$$;
