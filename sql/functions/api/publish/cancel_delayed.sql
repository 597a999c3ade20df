-- cancel_delayed: cancels a delayed record in the caller's transaction.
--
-- Arguments: topic;
--            id               the result of publish(), or the column id of the view delayed;
--            idempotency_key  instead of id: cancels all delayed records of the topic that have this key.
-- Returns:   true if a record was cancelled: once the caller commits, it never enters the log. false if there is no such
--            record, because it was delivered or cancelled or never existed.
-- Example:   SELECT pgcursus.cancel_delayed('reminders', idempotency_key => 'cart-7');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not write to the topic;
--            invalid_parameter_value unless exactly one of id and idempotency_key is given; serialization_failure above
--            READ COMMITTED if the record was delivered or cancelled after the transaction's snapshot.
-- Tables:    delayed_records (written), and as count_delayed_records().
--
-- The row lock decides a race with delivery. The record is not delivered while the caller's transaction is open.
CREATE OR REPLACE FUNCTION pgcursus.cancel_delayed(topic text, id bigint DEFAULT NULL, idempotency_key text DEFAULT NULL)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _log_id CONSTANT bigint := (topic_for_role(topic, NULL, sql_role())).log_id;
  _count  int;
BEGIN
  IF num_nonnulls(id, idempotency_key) <> 1 THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = 'exactly one of id and idempotency_key must be given';
  ELSIF id IS NOT NULL THEN
    DELETE FROM delayed_records d WHERE d.log_id = _log_id AND d.id = cancel_delayed.id;
  ELSE
    DELETE FROM delayed_records d WHERE d.log_id = _log_id AND d.idempotency_key = cancel_delayed.idempotency_key;
  END IF;
  GET DIAGNOSTICS _count = ROW_COUNT;
  IF _count = 0 THEN
    PERFORM force_synchronous_commit();
  ELSE
    PERFORM count_delayed_records(_log_id, -_count);
  END IF;
  RETURN _count > 0;
END
$$;
