-- read: reads the records of one partition, starting at an offset.
--
-- Arguments: topic, partition;
--            from_offset  the first offset; 0: the log start offset;
--            max_records  the maximum number of records;
--            isolation    'read_committed' stops at the last stable offset and omits aborted and control records;
--              'read_uncommitted' returns all records.
-- Returns:   log_record rows (see the view raw_records) in offset order, up to the high watermark.
-- Example:   SELECT * FROM pgcursus.read('orders', 0, from_offset => 1200, max_records => 50);
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic;
--            invalid_parameter_value for an unknown partition, an offset that was removed or is beyond the log
--            end, or another invalid argument; feature_not_supported on reaching a packed batch that is compressed
--            with gzip, snappy or zstd, and for an offset that is only in remote storage.
-- Tables:    topic_definitions, partition_states, record_batches, transaction_states,
--            transaction_partitions (read).
--
-- The first record is found by index, so the cost depends on the size of the result, not on the offset.
CREATE OR REPLACE FUNCTION pgcursus.read(
  topic text, partition int, from_offset bigint DEFAULT 0, max_records int DEFAULT 1000,
  isolation text DEFAULT 'read_committed')
RETURNS SETOF pgcursus.log_record
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.read_as(
    pgcursus_internal.caller_ticket(), topic, partition, from_offset, max_records, isolation)
$$;
