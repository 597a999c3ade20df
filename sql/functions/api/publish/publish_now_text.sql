-- publish_now_text: the overload of publish_now() for text payloads and string literals. See publish_now.sql.
CREATE OR REPLACE FUNCTION pgcursus.publish_now(
  topic text, key anycompatible DEFAULT NULL::text, payload text DEFAULT NULL, partition int DEFAULT NULL,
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
