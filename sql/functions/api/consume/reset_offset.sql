-- reset_offset: resets a consumer group's committed offsets, backward or forward.
--
-- Arguments: "group", topic;
--            partition  NULL: all partitions;
--            target     an offset, 'earliest', 'latest', or an append time in the session's time zone ('2026-03-01
--              14:00', '14:00' for today, '2 hours ago'); or '+N' or '-N', which shifts each committed offset, at most to
--              the start or the end of its partition;
--            force      remove the group's members first; they resume at the new offset when they rejoin;
--            preview    return the result without changing anything;
--            create_group  create the group if it does not exist, and add the topic if it does not consume it. A work
--              queue gets no further topics.
-- Returns:   one row per partition, in order, with the old and the new offset, and the numbers of offsets that are
--            replayed and skipped. A work queue can have both, because it settles jobs in any order.
-- Example:   SELECT * FROM pgcursus.reset_offset('billing', 'orders', NULL, '14:00', preview => true);
-- Errors:    undefined_object for an unknown topic or group; object_in_use if the group has members;
--            invalid_parameter_value for an unknown partition, a topic that the group does not consume, an offset
--            out of range, or a shift in a partition that has records but no committed offset;
--            serialization_failure if create_group meets a concurrent change of a topic;
--            invalid_datetime_format for an unrecognized target; object_not_in_prerequisite_state above
--            READ COMMITTED; feature_not_supported for a work queue and an offset that is only in remote storage.
-- Tables:    group_definitions, group_members, offset_commits, queue_positions, queue_deliveries (written),
--            topic_definitions, partition_states, record_batches (read).
--
-- For administrators; not granted by default. It starts a new generation, which fences commits based on the old offset.
-- A deleted group that had offsets for the topic is registered again.
CREATE OR REPLACE FUNCTION pgcursus.reset_offset(
  "group" text, topic text, partition int, target text, force boolean DEFAULT false,
  preview boolean DEFAULT false, create_group boolean DEFAULT false)
RETURNS SETOF pgcursus.offset_reset
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY SELECT * FROM pgcursus_internal.reset_offset_as(
    pgcursus_internal.caller_ticket(), "group", topic, partition, target, force, preview, create_group);
END
$$;
