-- alter_topic: adds partitions to a topic or changes its settings.
--
-- Arguments: topic;
--            partitions  the new number, which cannot be lower than the current one; NULL: unchanged;
--            settings  as in create_topic(). Omitted settings are unchanged, and null restores the default;
--            if_exists  do nothing if the topic does not exist.
-- Returns:   true if the topic exists.
-- Example:   SELECT pgcursus.alter_topic('orders', partitions => 8, settings => '{"retention.ms": null}');
-- Errors:    undefined_object if the topic does not exist; invalid_parameter_value for an invalid setting or fewer
--            partitions; object_in_use if the access policy would reject a table's outbox; serialization_failure above
--            READ COMMITTED if the topic is changed concurrently.
-- Tables:    as save_topic().
--
-- Administrators can grant it to other roles, which can then change any topic, including its access policy. Brokers
-- see the change when the caller commits. A call that changes nothing succeeds. Changing the number of partitions or
-- the partitioner changes the partition of a key.
CREATE OR REPLACE FUNCTION pgcursus.alter_topic(
  topic text, partitions int DEFAULT NULL, settings jsonb DEFAULT '{}', if_exists boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.alter_topic_as(pgcursus_internal.caller_ticket(), topic, partitions, settings, if_exists);
END
$$;
