-- dead_letter_signature: returns the header block that proves that a queue has written a dead letter.
--
-- Arguments: the dead letter's columns, as in stored_records(); _headers  all its headers except the signature.
-- Tables:    cluster_settings (read).
--
-- A client that may write only to the dead-letter topic could otherwise add jobs to the source topic's queues through
-- redrive(). The timestamp is not signed, because LogAppendTime replaces it. The outer hash has an input of fixed
-- length, so a signature cannot be extended.
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_letter_signature(
  _key bytea, _payload bytea, _event_type text, _metadata text, _headers bytea, _schema_version bigint,
  _aggregate_version bigint, _event_id text, _payload_digest text)
RETURNS bytea
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _secret  CONSTANT bytea := (SELECT uuid_send(s.dead_letter_secret) FROM cluster_settings s WHERE s.is_only);
  _content CONSTANT jsonb := jsonb_build_array(
    encode(sha256(_key), 'hex'), encode(sha256(_payload), 'hex'), encode(sha256(_headers), 'hex'), _event_type, _metadata,
    _schema_version, _aggregate_version, _event_id, _payload_digest);
BEGIN
  RETURN header_block(jsonb_build_object(
    '__dlq.signature', left(encode(sha256(_secret || sha256(convert_to(_content::text, 'UTF8'))), 'hex'), 32)));
END
$$;
