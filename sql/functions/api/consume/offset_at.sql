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
-- For a record that is only in remote storage, the result may be earlier, by up to 2 MiB of records.
CREATE OR REPLACE FUNCTION pgcursus.offset_at(topic text, partition int, since timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN pgcursus_internal.offset_at_as(pgcursus_internal.caller_ticket(), topic, partition, since);
END
$$;
