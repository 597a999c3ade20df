-- publish_text: the overload of publish() for text payloads and string literals. See publish.sql.
CREATE OR REPLACE FUNCTION pgcursus.publish(
  topic text, key anycompatible DEFAULT NULL::text, payload text DEFAULT NULL, partition int DEFAULT NULL,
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
