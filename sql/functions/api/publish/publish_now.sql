-- publish_now: appends one record directly to the log in the caller's transaction.
--
-- Arguments: as publish(), without idempotency_key and deliver_at.
-- Returns:   the record's offset, which is final when the caller commits. After a rollback the offset is reused.
-- Example:   SELECT pgcursus.publish_now('orders', key => 'order-7', payload => '{"id": 7}');
-- Errors:    as publish(); serialization_failure above READ COMMITTED after a concurrent append: retry the transaction.
-- Tables:    as append_now().
--
-- It first appends the partition's records that publish() has accepted and that this transaction can see, so it never
-- overtakes them.
--
-- Use it in short transactions that need the offset, and publish() otherwise: all other writers of the partition wait
-- until the transaction ends. To avoid deadlocks, write to several partitions in topic and partition order, as
-- publish_batch_now() does.
CREATE OR REPLACE FUNCTION pgcursus.publish_now(
  topic text, key anycompatible DEFAULT NULL::text, payload anyelement DEFAULT NULL::text, partition int DEFAULT NULL,
  event_type text DEFAULT NULL, metadata text DEFAULT NULL, created_at timestamptz DEFAULT NULL, headers jsonb DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.append_now(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.bytes_of(key), pgcursus_internal.bytes_of(payload),
    partition, event_type, metadata, created_at, headers);
END
$$;
