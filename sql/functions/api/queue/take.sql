-- take: leases records from a work queue to the caller.
--
-- Arguments: "group"      the queue's name; an unknown group becomes a queue that starts at the earliest offset;
--            topic;
--            max_records  the maximum number of records;
--            lease        the time after which unacknowledged records are delivered again; NULL: the queue's lease,
--              30 seconds unless configure_queue() has changed it;
--            max_bytes    the approximate maximum size of the records; the first record is always returned;
--            concurrent   the caller runs the jobs of several calls at the same time, so an expired lease proves nothing
--              about a job. The job is then delivered again, even beyond max_attempts, unless isolate() was called.
-- Returns:   committed records, each with its ID, its delivery count and a receipt for acknowledge(), retry(),
--            release(), postpone(), reject(), extend() and isolate(); no rows if no job is available or the queue is paused.
-- Example:   SELECT id, payload, receipt FROM pgcursus.take('mailers', 'mails', 10);
-- Errors:    as consume(); also invalid_parameter_value if the group is not a queue. After the queue or its
--            offsets were deleted, reset_offset() or configure_queue() with the topic starts it again.
-- Tables:    queue_positions, queue_deliveries (written), group_definitions (written when the group is new),
--            partition_states, record_batches, transaction_states, transaction_partitions (read).
--
-- Use it for work that takes longer than a transaction should: take, commit, process, acknowledge. Until the caller
-- commits, other workers may wait briefly for the partition and then skip it. For work done inside the transaction,
-- consume() is simpler and exactly-once.
--
-- Without concurrent, records that keep failing are delivered in smaller batches and finally alone, so a short result
-- does not mean that the queue is empty. After the queue's max_attempts, a record goes to the dead-letter topic TOPIC.dlq.
CREATE OR REPLACE FUNCTION pgcursus.take(
  "group" text, topic text, max_records int DEFAULT 1, lease interval DEFAULT NULL,
  max_bytes bigint DEFAULT 16777216, concurrent boolean DEFAULT false)
RETURNS SETOF pgcursus.queued_record
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY
  WITH gate AS (SELECT FROM pgcursus_internal.schema_gate)
  SELECT * FROM pgcursus_internal.take_as(
    (SELECT t.ticket FROM pgcursus_internal.caller_tickets t),  -- saves the call of caller_ticket()
    "group", topic, max_records, lease, max_bytes, concurrent);
END
$$;
