-- append_stream_text: the overload of append_stream() for text payloads and string literals. See append_stream.sql.
CREATE OR REPLACE FUNCTION pgcursus.append_stream(
  topic text, key anycompatible, expected_version bigint, event_type text, payload text,
  metadata text DEFAULT NULL, schema_version bigint DEFAULT 1, event_id text DEFAULT NULL,
  producer_id text DEFAULT NULL, sequence bigint DEFAULT NULL, producer_epoch bigint DEFAULT 0)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.append_to_stream(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.bytes_of(key), expected_version, event_type,
    pgcursus_internal.bytes_of(payload), metadata, schema_version, event_id, producer_id, sequence, producer_epoch);
END
$$;
