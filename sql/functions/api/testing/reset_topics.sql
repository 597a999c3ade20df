-- reset_topics: in a test database, returns topics to the state in which they were created.
--
-- Arguments: topics  their names; without arguments, all topics to which the role may write.
-- Returns:   the number of topics that were reset, including their dead-letter topics.
-- Example:   SELECT pgcursus.reset_topics('orders', 'mails');
-- Errors:    as check_test_database(); undefined_object for an unknown topic; insufficient_privilege if the role may
--            not write to one; object_in_use if one has active consumers or an open producer transaction;
--            lock_not_available if another transaction keeps one locked for 5 seconds.
-- Tables:    outbox_records (written), and as truncate_topic() and remove_delayed_records().
--
-- It removes records, whether relayed, pending or delayed, and committed offsets, queue state, idempotency keys and
-- dead letters. Offsets restart at 0. Topic settings, ACLs, outbox() triggers, schedules and retry policies stay. A
-- rollback undoes the reset.
CREATE OR REPLACE FUNCTION pgcursus.reset_topics(VARIADIC topics text[] DEFAULT NULL)
RETURNS int
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.reset_topics_as(pgcursus_internal.caller_ticket(), topics);
END
$$;
