-- after_restore: starts a new leader epoch on every partition after a restore from backup.
--
-- Arguments: none.
-- Returns:   the number of partitions.
-- Example:   SELECT pgcursus.after_restore();
-- Tables:    delegation_tokens, console_sessions, subject_settings, broker_registrations, queue_holds, outbox_progress,
--            delivery_progress (written), and as begin_log_epoch().
--
-- For administrators. Run it once after the restore, before brokers and callers of maintain() start.
--
-- Offsets beyond the restored log end will be reused, and the new epoch lets clients detect the truncation (KIP-320).
-- Brokers detect most restores themselves, but not a copy of a cleanly stopped server. All delegation tokens and
-- console sessions are revoked, because some may have been revoked since the backup. Schema IDs skip 10,000 numbers,
-- because serializers have cached the lost ones. The brokers that were running during the backup are unregistered, so
-- that they are not reported as crashed. A queue's max_hold starts again, so that its workers have time to catch up.
CREATE OR REPLACE FUNCTION pgcursus.after_restore()
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.after_restore_as(pgcursus_internal.caller_ticket());
END
$$;
