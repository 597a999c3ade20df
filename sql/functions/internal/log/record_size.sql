-- record_size: the size of a record in bytes, for every limit and metric. log_record_bytes() in the broker is the same.
--
-- A producer ID of ordinary length is omitted, because the client may not have chosen it, and a row usually stores it once.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_size(
  _key bytea, _payload bytea, _headers bytea DEFAULT NULL, _event_type text DEFAULT NULL, _metadata text DEFAULT NULL,
  _event_id text DEFAULT NULL, _payload_digest text DEFAULT NULL, _producer_id text DEFAULT NULL)
RETURNS int
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT coalesce(octet_length(_key), 0) + coalesce(octet_length(_payload), 0) + coalesce(octet_length(_headers), 0)
         + coalesce(octet_length(_event_type), 0) + coalesce(octet_length(_metadata), 0) + coalesce(octet_length(_event_id), 0)
         + coalesce(octet_length(_payload_digest), 0)
         + CASE WHEN octet_length(_producer_id) > 64 THEN octet_length(_producer_id) ELSE 0 END
$$;
