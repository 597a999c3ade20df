-- cancel_delayed: cancels a delayed record in the caller's transaction.
--
-- Arguments: topic;
--            id               the result of publish(), or the column id of the view delayed;
--            idempotency_key  instead of id: cancels all delayed records of the topic that have this idempotency key;
--            key              instead of id: the same for a record key, of any type as in publish().
-- Returns:   true if a record was cancelled: once the caller commits, it never enters the log. false if there is no such
--            record, because it was delivered or cancelled or never existed.
-- Example:   SELECT pgcursus.cancel_delayed('reminders', key => 'cart-7');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not write to the topic;
--            invalid_parameter_value unless exactly one of id, key and idempotency_key is given; serialization_failure
--            above READ COMMITTED if the record was delivered or cancelled after the transaction's snapshot.
-- Tables:    delayed_records (written), and as count_delayed_records() and record_dropped().
--
-- The row lock decides a race with delivery. The record is not delivered while the caller's transaction is open.
CREATE OR REPLACE FUNCTION pgcursus.cancel_delayed(
  topic text, id bigint DEFAULT NULL, idempotency_key text DEFAULT NULL, key anycompatible DEFAULT NULL::text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.cancel_delayed_as(
    pgcursus_internal.caller_ticket(), topic, id, idempotency_key, pgcursus_internal.bytes_of(key));
END
$$;
