-- check_log_not_removed: above READ COMMITTED, rejects a log that was removed after the transaction's snapshot.
--
-- Arguments: _log_id  the log of the topic, as the snapshot shows it;
--            _topic   its name, for the message.
-- Returns:   nothing.
-- Errors:    serialization_failure if the topic has been truncated or deleted since the snapshot was taken.
-- Tables:    log_removals, topic_definitions (read).
--
-- Only a row lock can see past the snapshot. It is released at once, by rolling back a subtransaction, so that a long
-- transaction that has published does not block the truncation or deletion of the topic.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_log_not_removed(_log_id bigint, _topic text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF current_setting('transaction_isolation') = 'read committed' THEN
    RETURN;
  END IF;
  PERFORM FROM log_removals r WHERE r.total >= coalesce(pg_sequence_last_value('latest_log_removal'), 0);
  IF FOUND THEN
    RETURN;
  END IF;
  BEGIN
    PERFORM FROM topic_definitions t WHERE t.log_id = _log_id FOR KEY SHARE;
    RAISE SQLSTATE 'PC003';
  EXCEPTION
    WHEN SQLSTATE 'PC003' THEN
      NULL;
    WHEN serialization_failure THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
        MESSAGE = format('could not publish to topic "%s" because of a concurrent truncation, deletion or change', _topic),
        HINT = 'Run the transaction again.';
  END;
END
$$;
