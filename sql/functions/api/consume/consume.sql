-- consume: returns the next records of a topic and commits the group's offset in the caller's transaction.
--
-- Arguments: "group"      the consumer group; an unknown group is registered and starts at the earliest offset;
--            topic;
--            max_records  the maximum number of records; 0 only registers the group;
--            max_bytes    the maximum total size of the records; the first record is always returned.
-- Returns:   committed records of one partition, in offset order; no rows if every partition is consumed or locked by
--            another worker.
-- Example:   INSERT INTO bills SELECT ... FROM pgcursus.consume('billing', 'orders');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic;
--            invalid_parameter_value for an invalid argument or a topic that the group does not consume; object_in_use
--            while the group has members; object_not_in_prerequisite_state above READ COMMITTED, or if the group's
--            offset was deleted or is outside the log; feature_not_supported as in read().
-- Tables:    offset_commits (written), group_definitions (written on first use), group_members, lost_offsets,
--            partition_states, record_batches, transaction_states, transaction_partitions (read).
--
-- A worker's writes and its consumer offset commit together, so each record is processed exactly once. After a rollback
-- or crash another worker receives the same records. The partition stays locked until the transaction ends. Further
-- calls in the transaction read the same partition while it has records. Any other call chooses the partition that has
-- waited longest.
--
-- Every returned row counts as consumed, even if the statement discards it. Call the function in FROM, without LIMIT.
--
-- A group never repeats or skips records unnoticed. Its offsets do not expire, and if they are deleted, or retention
-- removes records that it has not consumed, the function fails until commit_offset() or reset_offset() has moved it.
--
-- A group has either protocol members or SQL workers. A join waits for all workers' transactions, and workers are then
-- rejected until the last member has left. Workers never wait for each other, and receive no rows while another
-- transaction registers or changes the group.
CREATE OR REPLACE FUNCTION pgcursus.consume(
  "group" text, topic text, max_records int DEFAULT 100, max_bytes bigint DEFAULT 16777216)
RETURNS SETOF pgcursus.log_record
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY SELECT * FROM pgcursus_internal.consume_as(
    pgcursus_internal.caller_ticket(), "group", topic, max_records, max_bytes);
END
$$;
