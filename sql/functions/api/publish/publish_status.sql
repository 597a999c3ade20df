-- publish_status: tells what has become of a record that publish() accepted.
--
-- Arguments: topic; id  the result of publish().
-- Returns:   one row, whose state is delayed; pending (in the outbox); appended, with its offset; duplicate (dropped
--            because of its idempotency key); cancelled by cancel_delayed(); or unknown. If a delayed or pending record
--            has duplicate_of, it will be dropped unless that record's idempotency key expires first.
-- Example:   SELECT state, duplicate_of FROM pgcursus.publish_status('orders', 42);
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not write to the topic.
-- Tables:    as locate_record().
--
-- An appended record is known until retention removes it, and a dropped one for a day.
CREATE OR REPLACE FUNCTION pgcursus.publish_status(topic text, id bigint)
RETURNS pgcursus.publish_state
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.publish_status_as(pgcursus_internal.caller_ticket(), topic, id);
END
$$;
