-- offset_at: the first offset of a partition whose record was appended at a time or later.
--
-- Arguments: topic, partition; since  the time.
-- Returns:   the offset; that of the next record when nothing was appended since.
-- Example:   SELECT * FROM pgcursus.read('orders', 0, pgcursus.offset_at('orders', 0, 'yesterday'));
-- Errors:    undefined_object for an unknown topic; insufficient_privilege when its policy denies reading;
--            invalid_parameter_value for a partition that the topic does not have, or no time.
-- Tables:    topic_definitions, partition_states, record_batches (read).
--
-- Not by the records' own times, which clients write: one clock that runs ahead would lead everybody to its record.
CREATE OR REPLACE FUNCTION pgcursus.offset_at(topic text, partition int, since timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _log_id bigint := (readable_topic(offset_at.topic, coalesce(offset_at.partition, -1))).log_id;
BEGIN
  IF offset_at.since IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'since must be given';
  END IF;
  RETURN offset_appended_at(_log_id, offset_at.partition,
                            (SELECT p.earliest_offset FROM partition_states p
                              WHERE p.log_id = _log_id AND p.partition = offset_at.partition),
                            partition_end(_log_id, offset_at.partition), offset_at.since);
END
$$;
