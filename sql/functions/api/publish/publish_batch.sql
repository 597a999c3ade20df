-- publish_batch: publishes many records in one call, as publish() does one.
--
-- Arguments: topic;
--            keys, payloads  arrays of any type, of which bytes_of() makes bytes; keys may be NULL: none has any;
--            partition       of all; NULL: by the topic's partitioner;
--            the rest        arrays of what publish() takes, one element a record; NULL: none has any.
-- Returns:   how many records they are.
-- Example:   SELECT pgcursus.publish_batch('orders', keys => array_agg(o.id), payloads => array_agg(to_jsonb(o)))
--              FROM orders o;
-- Errors:    as publish(), and invalid_parameter_value for arrays that differ in length.
-- Tables:    as stage_records().
CREATE OR REPLACE FUNCTION pgcursus.publish_batch(
  topic text, keys anycompatiblearray, payloads anyarray, partition int DEFAULT NULL, event_types text[] DEFAULT NULL,
  metadata text[] DEFAULT NULL, created_at timestamptz[] DEFAULT NULL, headers jsonb[] DEFAULT NULL,
  idempotency_keys text[] DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus.stage_batch(topic, pgcursus.bytes_of_each(keys), pgcursus.bytes_of_each(payloads), partition, event_types,
                              metadata, created_at, headers, idempotency_keys);
END
$$;
