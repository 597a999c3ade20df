-- commit_offset: commits a consumer group's offset in the caller's transaction.
--
-- Arguments: "group", topic, partition;
--            next_offset  the offset of the next record to read;
--            member, generation  identify a group member, which must be assigned the partition; if they are omitted,
--              the group must have no members.
-- Returns:   nothing. The offset takes effect when the caller commits.
-- Example:   SELECT pgcursus.commit_offset('billing', 'orders', partition => 0, next_offset => 120);
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic;
--            invalid_parameter_value for an invalid partition, a topic that the group does not consume, or an offset
--            that is negative, below the committed offset or beyond the log end; object_in_use if the group has members
--            and the caller is not one; object_not_in_prerequisite_state if the member is fenced or not assigned the
--            partition; lock_not_available (READ COMMITTED) or serialization_failure (higher levels) on a concurrent
--            rebalance or deletion of the group: retry the transaction.
-- Tables:    offset_commits (written), group_definitions (written on first use).
--
-- An unknown group is registered for the topic. A group for which a non-member has committed never expires. Members
-- cannot join or leave until the caller's transaction ends.
CREATE OR REPLACE FUNCTION pgcursus.commit_offset(
  "group" text, topic text, partition int, next_offset bigint, member text DEFAULT NULL,
  generation bigint DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.commit_offset_as(
    pgcursus_internal.caller_ticket(), "group", topic, partition, next_offset, member, generation);
END
$$;
