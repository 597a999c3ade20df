-- publish: publishes one record in the caller's transaction. It reaches the log shortly after the commit.
--
-- Arguments: topic;
--            key          any type, converted like payload; omitted or NULL: no key;
--            payload      required; any type; text, json and bytea are stored byte for byte, and other types as JSON text
--              without the quotes around a string; NULL: a tombstone;
--            partition    NULL: the topic's partitioner chooses; with no key or with round_robin, any partition;
--            event_type, metadata, created_at  optional record attributes;
--            headers      an optional JSON object; a value is text, null, or {"base64": "..."} for bytes;
--            idempotency_key  optional; later records with the same idempotency key are dropped for the duration of the
--              broker setting idempotency_key_ttl_ms;
--            deliver_at   optional; the record enters the log at this time. Until then the view delayed lists it.
-- Returns:   the record's ID, which increases with each call. It is not an offset. take() returns it as the job's ID, and
--            publish_status() tells whether the record was appended or dropped as a duplicate.
-- Example:   SELECT pgcursus.publish('orders', key => 'order-7', payload => '{"id": 7}');
-- Errors:    undefined_object for an unknown topic; invalid_parameter_value for an unknown partition, invalid headers
--            or an oversized record; insufficient_privilege if the role may not write to the topic;
--            feature_not_supported for an aggregate_replay topic; serialization_failure above READ COMMITTED if the
--            topic was truncated or deleted after the transaction's snapshot; invalid_parameter_value for an infinite
--            deliver_at; configuration_limit_exceeded if the topic has max_delayed_records_per_topic delayed records.
-- Tables:    as enqueue_record().
--
-- It neither blocks nor waits for other publishers, however long the transaction runs. A transaction's records keep
-- their order within each partition. Two transactions are ordered if the first committed before the second began to
-- publish.
--
-- payload has a default only because it follows key. A call without it matches both overloads, so PostgreSQL rejects it
-- as "not unique", and cannot write a tombstone by mistake. For publish('orders', 'x') with text, json or jsonb, further
-- overloads raise an error that shows the correct call.
CREATE OR REPLACE FUNCTION pgcursus.publish(
  topic text, key anycompatible DEFAULT NULL::text, payload anyelement DEFAULT NULL::text, partition int DEFAULT NULL,
  event_type text DEFAULT NULL, metadata text DEFAULT NULL, created_at timestamptz DEFAULT NULL, headers jsonb DEFAULT NULL,
  idempotency_key text DEFAULT NULL, deliver_at timestamptz DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _key     CONSTANT pg_catalog.bytea := pgcursus_internal.bytes_of(key);
  _payload CONSTANT pg_catalog.bytea := pgcursus_internal.bytes_of(payload);
BEGIN
  RETURN coalesce(
    pgcursus_internal.enqueue_record(NULL, topic, _key, _payload, partition, event_type, metadata, created_at, headers,
                                     idempotency_key, deliver_at),
    pgcursus_internal.enqueue_record(pgcursus_internal.caller_ticket(), topic, _key, _payload, partition, event_type, metadata,
                                     created_at, headers, idempotency_key, deliver_at));
END
$$;
