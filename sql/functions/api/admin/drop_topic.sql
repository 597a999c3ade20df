-- drop_topic: deletes a topic with its records and committed offsets.
--
-- Arguments: topic;
--            if_exists  do nothing if the topic does not exist.
-- Returns:   true if the topic was deleted.
-- Example:   SELECT pgcursus.drop_topic('orders', if_exists => true);
-- Errors:    undefined_object if the topic does not exist; object_in_use if a table's outbox, an unfinished producer
--            transaction or a CRS2 group with members uses it; lock_not_available if other transactions keep it locked
--            for lock_timeout, or for 30 seconds if that is 0; invalid_transaction_state above READ COMMITTED.
-- Tables:    as delete_topic().
--
-- Administrators can grant it to other roles, which can then delete any topic. Brokers see the deletion when the caller
-- commits; until then, the topic's producers wait. Its dead-letter topic is not deleted.
CREATE OR REPLACE FUNCTION pgcursus.drop_topic(topic text, if_exists boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.drop_topic_as(pgcursus_internal.caller_ticket(), topic, if_exists);
END
$$;
