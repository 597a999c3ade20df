-- move_delayed_records: moves delayed records to the outbox, in the order of their due times.
--
-- Arguments: _ids  the records, which the caller has locked.
-- Errors:    none.
-- Tables:    delayed_records, outbox_records, delayed_count_changes (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.move_delayed_records(_ids bigint[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  WITH due AS (
    DELETE FROM delayed_records r WHERE r.id = ANY (_ids) RETURNING r.*
  ), moved AS (
    INSERT INTO outbox_records (
      xid, log_id, partition, topic, byte_count, created_at, key, payload, event_type, metadata, headers, idempotency_key,
      schema_version, aggregate_version, event_id, payload_digest, delayed_id)
    SELECT pg_current_xact_id(), d.log_id, d.partition, d.topic, d.byte_count, d.created_at, d.key, d.payload,
           d.event_type, d.metadata, d.headers, d.idempotency_key, d.schema_version, d.aggregate_version, d.event_id,
           d.payload_digest, d.id
      FROM due d
     ORDER BY d.deliver_at, d.id
  )
  INSERT INTO delayed_count_changes (log_id, change) SELECT d.log_id, -count(*) FROM due d GROUP BY d.log_id;
END
$$;
