-- Event streams from SQL: appending and reading the events and the snapshot of an aggregate.
--
-- Problem
--   Two writers that have read the same version of an aggregate must not both append the next event. The loser has to
--   learn that before it commits, so an event cannot wait in the outbox.
--
-- Design
--   append_stream() appends directly to the log, and fails with serialization_failure unless the event has the next
--   version. It holds the partition's lock until the transaction ends. Aggregates share partitions, so a transaction
--   that appends to several of them first calls lock_streams(), which locks their partitions in the lock order.
--   append_stream_batch() appends several events with one check. read_stream() returns the events in version order.
--   save_snapshot() and read_snapshot() share their snapshots with CRS2. See docs/guides/crs2.md#event-streams.
--
-- Invariants
--   * All functions convert a key with key_of(), so the same value identifies the same aggregate in each of them.

-- append_stream: appends an event to an aggregate's stream in the caller's transaction.
--
-- Arguments: topic, key        the aggregate; the key may have any type, as in publish();
--            expected_version  the version of the new event: the current version plus one;
--            event_type, payload, metadata, schema_version  the event; the payload may have any type;
--            event_id, producer_id, sequence, producer_epoch  required if the topic has aggregate_replay, otherwise
--              ignored.
-- Returns:   the event's offset, which is final when the caller commits. With aggregate_replay, an exact duplicate
--            returns the original offset.
-- Example:   SELECT pgcursus.append_stream('orders', 'order-7', 4, 'Paid', '{"total": 12}');
-- Errors:    serialization_failure if the current version (given in DETAIL) is not expected_version - 1, or above READ
--            COMMITTED after any concurrent append to the partition: read the stream again and retry; unique_violation
--            if, with aggregate_replay, a different event has this version or event ID;
--            object_not_in_prerequisite_state for a topic without event_sourcing, an out-of-order sequence or a stale
--            producer epoch; invalid_parameter_value, undefined_object and insufficient_privilege as in publish().
-- Tables:    as flush_outbox() and append_events().
--
-- Locking and durability are as in publish_now(). Call lock_streams() before appending to several aggregates.
CREATE OR REPLACE FUNCTION pgcursus.append_stream(
  topic text, key anycompatible, expected_version bigint, event_type text, payload anyelement,
  metadata text DEFAULT NULL, schema_version bigint DEFAULT 1, event_id text DEFAULT NULL,
  producer_id text DEFAULT NULL, sequence bigint DEFAULT NULL, producer_epoch bigint DEFAULT 0)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _key     CONSTANT pg_catalog.bytea := pgcursus_internal.key_of(key);
  _payload CONSTANT pg_catalog.bytea := pgcursus_internal.bytes_of(payload);
BEGIN
  RETURN coalesce(
    CASE WHEN pgcursus_internal.expects_open_topics() THEN
      pgcursus_internal.append_to_stream(NULL, topic, _key, expected_version, event_type, _payload, metadata, schema_version,
                                         event_id, producer_id, sequence, producer_epoch) END,
    pgcursus_internal.append_to_stream(pgcursus_internal.caller_ticket(), topic, _key, expected_version, event_type, _payload,
                                       metadata, schema_version, event_id, producer_id, sequence, producer_epoch));
END
$$;

-- append_stream (overload): for text payloads and string literals.
CREATE OR REPLACE FUNCTION pgcursus.append_stream(
  topic text, key anycompatible, expected_version bigint, event_type text, payload text,
  metadata text DEFAULT NULL, schema_version bigint DEFAULT 1, event_id text DEFAULT NULL,
  producer_id text DEFAULT NULL, sequence bigint DEFAULT NULL, producer_epoch bigint DEFAULT 0)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _key     CONSTANT pg_catalog.bytea := pgcursus_internal.key_of(key);
  _payload CONSTANT pg_catalog.bytea := pgcursus_internal.bytes_of(payload);
BEGIN
  RETURN coalesce(
    CASE WHEN pgcursus_internal.expects_open_topics() THEN
      pgcursus_internal.append_to_stream(NULL, topic, _key, expected_version, event_type, _payload, metadata, schema_version,
                                         event_id, producer_id, sequence, producer_epoch) END,
    pgcursus_internal.append_to_stream(pgcursus_internal.caller_ticket(), topic, _key, expected_version, event_type, _payload,
                                       metadata, schema_version, event_id, producer_id, sequence, producer_epoch));
END
$$;

-- append_stream_batch: appends several events to an aggregate's stream in the caller's transaction, all or none.
--
-- Arguments: topic, key        the aggregate, as in append_stream();
--            expected_version  the version of the first new event: the current version plus one;
--            payloads          an array of any type, converted as in publish(). If it is empty or NULL, the call only
--              checks the version;
--            event_types, metadata, schema_versions, event_ids  NULL, or arrays of the arguments of append_stream() with
--              one element per event. Without schema_versions, each event has 1;
--            producer_id, sequence, producer_epoch  as in append_stream(). sequence is that of the first event, and the
--              others follow it.
-- Returns:   the version of the last event. With aggregate_replay, exact duplicates are skipped.
-- Example:   SELECT pgcursus.append_stream_batch('orders', 'order-7', 5, ARRAY['Packed', 'Shipped'], ARRAY['{}', '{}']);
-- Errors:    as append_stream(); invalid_parameter_value if the arrays differ in length.
-- Tables:    as append_stream().
--
-- The limits on a record's size apply to each event. Locking and durability are as in append_stream().
CREATE OR REPLACE FUNCTION pgcursus.append_stream_batch(
  topic text, key anycompatible, expected_version bigint, event_types text[], payloads anyarray,
  metadata text[] DEFAULT NULL, schema_versions bigint[] DEFAULT NULL, event_ids text[] DEFAULT NULL,
  producer_id text DEFAULT NULL, sequence bigint DEFAULT NULL, producer_epoch bigint DEFAULT 0)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.append_batch_to_stream(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.key_of(key), expected_version, event_types,
    pgcursus_internal.bytes_of_each(payloads), metadata, schema_versions, event_ids, producer_id, sequence, producer_epoch);
END
$$;

-- lock_streams: locks the partitions of several aggregates until the transaction ends, in the global lock order.
--
-- Arguments: topic; keys  the aggregates, of any type, as in append_stream().
-- Returns:   nothing.
-- Example:   SELECT pgcursus.lock_streams('orders', ARRAY['order-7', 'order-8']);
-- Errors:    undefined_object and insufficient_privilege as in publish(); object_not_in_prerequisite_state for a topic
--            without event_sourcing.
-- Tables:    topic_definitions, stream_versions (read).
--
-- Call it before append_stream() in a transaction that appends to several aggregates. Different aggregates share
-- partitions, so two such transactions can otherwise deadlock, in whatever order of keys they append.
CREATE OR REPLACE FUNCTION pgcursus.lock_streams(topic text, keys anyarray)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.lock_stream_partitions(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.bytes_of_each(keys));
END
$$;

-- read_stream: reads the events of an aggregate's stream in version order.
--
-- Arguments: topic, key    the aggregate; the key has any type, as in append_stream();
--            from_version  the first version to return.
-- Returns:   one row per event from that version on; no rows for an unknown key. Snapshots are ignored.
-- Example:   SELECT version, event_type FROM pgcursus.read_stream('orders', 'order-7');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic;
--            object_not_in_prerequisite_state for a topic without event_sourcing, or if retention or DeleteRecords has
--            removed one of these events.
-- Tables:    topic_definitions, stream_versions, record_batches, partition_states (read).
CREATE OR REPLACE FUNCTION pgcursus.read_stream(topic text, key anycompatible, from_version bigint DEFAULT 1)
RETURNS SETOF pgcursus.stream_event
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.read_stream_as(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.key_of(key), from_version)
$$;

-- save_snapshot: saves the snapshot of an aggregate in the caller's transaction, replacing the previous one.
--
-- Arguments: topic, key  the aggregate, as in append_stream();
--            version     the last event that the snapshot includes;
--            payload     any type, converted as in publish(). It may have 63 MiB as a JSON string, which is how CRS2 returns
--              it. Each byte of a payload that is not text counts as six.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.save_snapshot('orders', 'order-7', 4, '{"total": 12}');
-- Errors:    invalid_parameter_value for an empty key or payload, a payload that is too large, or a version beyond the
--            stream's; object_not_in_prerequisite_state if a snapshot with a later version is stored, or for a topic
--            without event_sourcing; serialization_failure if the topic is truncated or deleted concurrently;
--            undefined_object, insufficient_privilege and configuration_limit_exceeded as in publish().
-- Tables:    topic_definitions (locked), stream_versions (read), stream_snapshots (written).
CREATE OR REPLACE FUNCTION pgcursus.save_snapshot(topic text, key anycompatible, version bigint, payload anyelement)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.save_snapshot_as(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.key_of(key), version, pgcursus_internal.bytes_of(payload));
END
$$;

-- save_snapshot (overload): for text payloads and string literals.
CREATE OR REPLACE FUNCTION pgcursus.save_snapshot(topic text, key anycompatible, version bigint, payload text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.save_snapshot_as(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.key_of(key), version, pgcursus_internal.bytes_of(payload));
END
$$;

-- read_snapshot: reads the snapshot of an aggregate.
--
-- Arguments: topic, key  the aggregate, as in append_stream().
-- Returns:   one row with the version and the payload; no row if the aggregate has no snapshot.
-- Example:   SELECT version, pgcursus.json_of(payload) FROM pgcursus.read_snapshot('orders', 'order-7');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the role may not read the topic;
--            object_not_in_prerequisite_state for a topic without event_sourcing.
-- Tables:    topic_definitions, stream_snapshots (read).
CREATE OR REPLACE FUNCTION pgcursus.read_snapshot(topic text, key anycompatible)
RETURNS TABLE (version bigint, payload bytea)
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.read_snapshot_as(pgcursus_internal.caller_ticket(), topic, pgcursus_internal.key_of(key))
$$;
