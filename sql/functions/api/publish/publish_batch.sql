-- publish_batch: publishes an array of records, like one publish() call for each.
--
-- Arguments: topic;
--            keys, payloads  arrays of any type, converted as in publish(); keys may be NULL;
--            partition       for all records; NULL: chosen by the topic's partitioner;
--            the others      optional arrays of the arguments of publish() except deliver_at, one element per record.
-- Returns:   the number of records.
-- Example:   SELECT pgcursus.publish_batch('orders', keys => array_agg(o.id), payloads => array_agg(to_jsonb(o)))
--              FROM orders o;
-- Errors:    as publish(); invalid_parameter_value if the arrays differ in length.
-- Tables:    as enqueue_records().
CREATE OR REPLACE FUNCTION pgcursus.publish_batch(
  topic text, keys anycompatiblearray, payloads anyarray, partition int DEFAULT NULL, event_types text[] DEFAULT NULL,
  metadata text[] DEFAULT NULL, created_at timestamptz[] DEFAULT NULL, headers jsonb[] DEFAULT NULL,
  idempotency_keys text[] DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.enqueue_record_batch(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.bytes_of_each(keys),
    pgcursus_internal.bytes_of_each(payloads), partition, event_types, metadata, created_at, headers, idempotency_keys);
END
$$;
