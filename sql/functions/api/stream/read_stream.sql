-- read_stream: reads the events of an aggregate's stream in version order.
--
-- Arguments: topic, key    the aggregate; the key has any type, as in append_stream();
--            from_version  the first version to return.
-- Returns:   one row per event from that version on; no rows for an unknown key. Snapshots are ignored.
-- Example:   SELECT version, event_type FROM pgcursus.read_stream('orders', 'order-7');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic;
--            object_not_in_prerequisite_state if retention or DeleteRecords has removed one of these events.
-- Tables:    topic_definitions, stream_versions, record_batches, partition_states (read).
CREATE OR REPLACE FUNCTION pgcursus.read_stream(topic text, key anycompatible, from_version bigint DEFAULT 1)
RETURNS SETOF pgcursus.stream_event
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.read_stream_as(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.bytes_of(key), from_version)
$$;
