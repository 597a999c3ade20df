-- publish_now: appends one record to the log at once, within the caller's own transaction.
--
-- Arguments: as publish(), without idempotency_key.
-- Returns:   the record's offset. It is final when the caller commits; if the caller rolls back, the record never was
--            and the offset goes to another.
-- Example:   SELECT pgcursus.publish_now('orders', key => 'order-7', payload => '{"id": 7}');
-- Errors:    as publish(), and serialization_failure when a caller above READ COMMITTED has missed a concurrent append:
--            try the transaction again.
-- Tables:    as append_now().
--
-- For short transactions that need the offset; others publish(). Everybody else who writes to the partition waits until
-- the caller ends. Who calls it for several partitions takes them in the order of topics and partitions, else two may
-- wait for each other and one fails; publish_batch_now() does it by itself. publish_now_text.sql has the form for text.
CREATE OR REPLACE FUNCTION pgcursus.publish_now(
  topic text, key anycompatible, payload anyelement, partition int DEFAULT NULL, event_type text DEFAULT NULL,
  metadata text DEFAULT NULL, created_at timestamptz DEFAULT NULL, headers jsonb DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus.append_now(topic, pgcursus.bytes_of(key), pgcursus.bytes_of(payload), partition, event_type, metadata,
                             created_at, headers);
END
$$;
