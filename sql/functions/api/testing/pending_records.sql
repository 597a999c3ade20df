-- pending_records: returns the records that the current transaction has published and that are not in the log yet.
--
-- Arguments: topic  NULL: all topics.
-- Returns:   the records of publish(), publish_batch() and outbox() triggers, in the order of publication. Delayed
--            records have a deliver_at. Records of other transactions and of rolled-back savepoints never appear.
-- Example:   SELECT event_type, payload_json FROM pgcursus.pending_records('orders');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not write to the topic, or
--            if the topic is the outbox of a table and the role may read neither of them.
-- Tables:    outbox_records, delayed_records, topic_definitions (read).
--
-- It works in any database. Idempotency keys are checked when a record enters the log, so duplicates are included.
CREATE OR REPLACE FUNCTION pgcursus.pending_records(topic text DEFAULT NULL)
RETURNS SETOF pgcursus.pending_record
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY SELECT * FROM pgcursus_internal.pending_records_as(pgcursus_internal.caller_ticket(), topic);
END
$$;
