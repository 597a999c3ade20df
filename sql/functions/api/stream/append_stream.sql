-- append_stream: appends an event to an aggregate's stream, within the caller's own transaction.
--
-- Arguments: topic, key      the aggregate; the key of any type, as in publish();
--            expected_version  the number that the event shall have: one more than the current version;
--            event_type, payload, metadata, schema_version   the event; the payload likewise;
--            event_id, producer_id, sequence, producer_epoch   needed in a topic with aggregate_replay,
--                            ignored in others.
-- Returns:   the event's offset; in a topic with aggregate_replay the original one for an exact repeat.
--            It is final when the caller commits.
-- Example:   SELECT pgcursus.append_stream('orders', 'order-7', 4, 'Paid', '{"total": 12}');
-- Errors:    as a node refuses it: serialization_failure when the current version is not
--            expected_version - 1 (DETAIL tells it), or when a caller above READ COMMITTED has missed a
--            concurrent append: read the stream and decide again; unique_violation for another event
--            with this version or event id in a topic with aggregate_replay;
--            object_not_in_prerequisite_state for a topic without event_sourcing, or a producer's
--            sequence or epoch that does not follow; invalid_parameter_value, undefined_object and
--            insufficient_privilege as publish().
-- Tables:    partition_states (locked, above READ COMMITTED), and as append_events().
--
-- Locks and durability are those of publish_now(). Above READ COMMITTED a unique_violation may also stand
-- for a concurrent append. append_stream_text.sql has the form for text.
CREATE OR REPLACE FUNCTION pgcursus.append_stream(
  topic text, key anycompatible, expected_version bigint, event_type text, payload anyelement,
  metadata text DEFAULT NULL, schema_version bigint DEFAULT 1, event_id text DEFAULT NULL,
  producer_id text DEFAULT NULL, sequence bigint DEFAULT NULL, producer_epoch bigint DEFAULT 0)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus.append_to_stream(topic, pgcursus.bytes_of(key), expected_version, event_type, pgcursus.bytes_of(payload),
                                   metadata, schema_version, event_id, producer_id, sequence, producer_epoch);
END
$$;
