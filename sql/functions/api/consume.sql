-- Consuming a topic as a consumer group, in the caller's transaction.
--
-- Problem
--   A consumer that writes to the database and then commits its offset to a broker repeats its writes if it crashes in
--   between. With the opposite order it loses them.
--
-- Design
--   consume() returns the next records of one partition and stores the group's offset in the caller's transaction, so
--   the worker's writes and the offset commit together. project() passes each of those records to a handler function. A
--   worker calls listen() to be notified of new records.
--
--   commit_offset() stores an offset for a caller that reads in another way, and reset_offset() lets an administrator
--   move a group backward or forward. See docs/guides/sql.md.
--
-- Invariants
--   * A worker holds the advisory lock consumer_lock_key() of its partition until its transaction ends. consume() skips
--     a partition that another worker holds.
--   * consume() writes, but is declared STABLE so that PostgreSQL inlines it; see group/unfetched_batches.sql.
--   * project() is SECURITY INVOKER, so the handler runs with the caller's privileges.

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
-- Every returned row counts as consumed, even if WHERE discards it. If the statement stops before the last row, because of
-- LIMIT, EXISTS or SELECT INTO, the commit fails. So does COMMIT inside a loop over the rows. Neither is noticed where
-- PostgreSQL has fetched all rows first: for ORDER BY, WITH ORDINALITY or ROWS FROM, for a function of your own that returns
-- them, or if an argument contains a subquery or a volatile function.
--
-- A group never loses its position unnoticed. Its offsets do not expire, and if they are deleted, or retention
-- removes records that it has not consumed, the function fails until commit_offset() or reset_offset() has moved it.
--
-- A group has either protocol members or SQL workers. A join waits for all workers' transactions, and workers are then
-- rejected until the last member has left. Workers never wait for each other, and receive no rows while another
-- transaction registers or changes the group.
CREATE OR REPLACE FUNCTION pgcursus.consume(
  "group" text, topic text, max_records int DEFAULT 100, max_bytes bigint DEFAULT 16777216)
RETURNS SETOF pgcursus.log_record
LANGUAGE sql STABLE
AS $$
  SELECT (c.consumed).*
    FROM pgcursus_internal.consume_as(pgcursus_internal.caller_ticket(), "group", topic, max_records, max_bytes) c
   WHERE CASE WHEN c.batch_id IS NULL THEN true ELSE pgcursus_internal.end_batch(c.batch_id) END
  OFFSET 0  -- the caller's conditions must not come first
$$;

-- project: calls a handler function for each of the next records of a topic.
--
-- Arguments: "group", topic, max_records  as in consume();
--            handler  a function that takes a pgcursus.log_record; its result is ignored.
-- Returns:   the number of records processed.
-- Example:   SELECT pgcursus.project('billing', 'orders', 'apply_order');
-- Errors:    as consume(), and any error of the handler, which leaves the group's offset unchanged.
-- Tables:    as consume().
--
-- The handler's writes and the group's offset commit in one transaction. The handler runs with the caller's privileges.
CREATE OR REPLACE FUNCTION pgcursus.project(
  "group" text, topic text, handler regproc, max_records int DEFAULT 100)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY INVOKER
AS $$
#print_strict_params off
DECLARE
  _count bigint;
BEGIN
  EXECUTE pg_catalog.format(
      'SELECT pg_catalog.count(*) FROM (SELECT %s(r) FROM pgcursus.consume($1, $2, $3) AS r OFFSET 0) AS handled',
      project.handler)
     INTO _count
    USING project."group", project.topic, project.max_records;
  RETURN _count;
END
$$;

-- listen: subscribes the session to notifications about new records in a topic.
--
-- Arguments: topic.
-- Returns:   the channel name, for UNLISTEN. The payload of each notification is the topic name.
-- Example:   SELECT pgcursus.listen('orders');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic.
-- Tables:    cluster_settings (read).
--
-- It takes effect at commit. Poll for records after the commit and after each notification; one notification always
-- follows soon after the commit. Several appends may share a notification. The channel name cannot be guessed, so roles
-- without read access cannot listen. LISTEN on the channel alone is not enough: notifications are sent only while a
-- session that has called listen() is open and keeps the session-level advisory lock that the call takes.
CREATE OR REPLACE FUNCTION pgcursus.listen(topic text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.listen_as(pgcursus_internal.caller_ticket(), topic);
END
$$;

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
--            creation, rebalance or deletion of the group: retry the transaction.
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

-- reset_offset: resets a consumer group's committed offsets, backward or forward.
--
-- Arguments: "group", topic;
--            partition  NULL: all partitions;
--            target     an offset, 'earliest', 'latest', or an append time in the session's time zone ('2026-03-01
--              14:00', '14:00' for today, '2 hours ago'); or '+N' or '-N', which shifts each committed offset, at most to
--              the start or the end of its partition;
--            force      remove the group's members first; they resume at the new offset when they rejoin. Also
--              needed to revoke the leases of a work queue's running jobs;
--            preview    return the result without changing anything;
--            create_group  create the group if it does not exist, and add the topic if it does not consume it. A work
--              queue gets no further topics.
-- Returns:   one row per partition, in order, with the old and the new offset, and the numbers of offsets that are
--            replayed and skipped. These are upper bounds on the records, because they include transaction markers, and
--            aborted or removed records. A work queue can have both, because it settles jobs in any order. running is the
--            number of its jobs that are interrupted, and then replayed or skipped.
-- Example:   SELECT * FROM pgcursus.reset_offset('billing', 'orders', NULL, '14:00', preview => true);
-- Errors:    undefined_object for an unknown topic or group; object_in_use for members or running jobs, without force;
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
