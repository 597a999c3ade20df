-- redrive: returns a queue's dead letters to that queue, and to no other group.
--
-- Arguments: "group"  the queue's name; topic  the source topic, whose dead letters are in TOPIC.dlq. The form
--            redrive("group", topic, ids) returns only the jobs with these IDs, and none if the array is NULL.
-- Returns:   the number of jobs returned. They keep their ID, partition, offset and content, and start again at attempt 1.
-- Example:   SELECT pgcursus.redrive('mailers', 'mails', ids => '{17, 42}');
-- Errors:    as take(); undefined_object if the group is not a queue of the topic; insufficient_privilege if the role
--            may not read the dead-letter topic.
-- Tables:    as settle_dead_letters().
--
-- Each dead letter is returned once, even by concurrent calls, and even if the source topic no longer has the record.
-- Workers receive no jobs of their partitions until the caller commits. If the queue was rewound or the topic re-created, a
-- dead letter is left in place, with a warning, until the queue has settled its offset. A record that a client has
-- written to the dead-letter topic is never returned.
CREATE OR REPLACE FUNCTION pgcursus.redrive("group" text, topic text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.settle_dead_letters_as(pgcursus_internal.caller_ticket(), "group", topic, 'redrive', NULL);
END
$$;
