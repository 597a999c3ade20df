-- publish: publishes one record within the caller's own transaction. It is in the log soon after the commit.
--
-- Arguments: topic;
--            key          of any type, stored as bytes_of() says; NULL: none;
--            payload      likewise: text, json, jsonb and bytea keep every byte; NULL: none, a tombstone;
--            partition    NULL: by the topic's partitioner; without a key, or with round_robin, any;
--            event_type, metadata, created_at  the record's own; NULL: none;
--            headers      as header_block() takes them; NULL: none;
--            idempotency_key  of records with the same one only the first gets into the log, for as long as the
--                         broker's idempotency_key_ttl_ms; NULL: none.
-- Returns:   a number that rises with the calls.
-- Example:   SELECT pgcursus.publish('orders', key => 'order-7', payload => '{"id": 7}');
-- Errors:    undefined_object for an unknown topic; invalid_parameter_value for a partition that is not there,
--            headers that are none, or a record too large to be read back; insufficient_privilege where the topic's
--            policy denies writing; feature_not_supported for an aggregate_replay topic; serialization_failure above
--            READ COMMITTED if the topic was truncated or deleted after the transaction's snapshot.
-- Tables:    as stage_record().
--
-- Nobody waits for the caller, and the caller for nobody, however long its transaction takes and whatever else it
-- publishes. A transaction's records keep their order in each partition; so do those of transactions of which the
-- later began to publish after the earlier had committed. This form takes what is no text; publish_text.sql has the
-- other, which a literal means.
CREATE OR REPLACE FUNCTION pgcursus.publish(
  topic text, key anycompatible, payload anyelement, partition int DEFAULT NULL, event_type text DEFAULT NULL,
  metadata text DEFAULT NULL, created_at timestamptz DEFAULT NULL, headers jsonb DEFAULT NULL,
  idempotency_key text DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus.stage_record(topic, pgcursus.bytes_of(key), pgcursus.bytes_of(payload), partition, event_type, metadata,
                               created_at, headers, idempotency_key);
END
$$;
