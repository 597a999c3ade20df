-- publish_batch_now: appends an array of records directly to the log in the caller's transaction.
--
-- Arguments: as publish_batch(), without idempotency_keys.
-- Returns:   the partition and offset of each record, in array order. They are final when the caller commits.
-- Example:   SELECT * FROM pgcursus.publish_batch_now('orders', keys => ARRAY[7, 8], payloads => ARRAY['{}', '{}']);
-- Errors:    as publish_now() and publish_batch().
-- Tables:    outbox_records, partition_states (locked, above READ COMMITTED), and as append() (written).
--
-- Partitions are locked in the global lock order, so concurrent calls cannot deadlock unless their transactions already
-- hold other partition locks.
CREATE OR REPLACE FUNCTION pgcursus.publish_batch_now(
  topic text, keys anycompatiblearray, payloads anyarray, partition int DEFAULT NULL, event_types text[] DEFAULT NULL,
  metadata text[] DEFAULT NULL, created_at timestamptz[] DEFAULT NULL, headers jsonb[] DEFAULT NULL)
RETURNS TABLE (record_partition int, record_offset bigint)
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  RETURN QUERY
  SELECT a.*
    FROM pgcursus_internal.append_batch_now(
      pgcursus_internal.caller_ticket(), topic, pgcursus_internal.bytes_of_each(keys),
      pgcursus_internal.bytes_of_each(payloads), partition, event_types, metadata, created_at, headers) a;
END
$$;
