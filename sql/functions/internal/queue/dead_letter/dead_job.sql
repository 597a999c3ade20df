-- dead_job: decodes a record of the dead-letter topic _letters.
--
-- Arguments: _offset  NULL for a record in the outbox; the others as in stored_records().
-- Returns:   NULL unless it is a dead letter; see is_dead_letter().
-- Tables:    as is_dead_letter().
CREATE OR REPLACE FUNCTION pgcursus_internal.dead_job(
  _letters text, _offset bigint, _failed_at timestamptz, _unix_ms bigint, _key bytea, _payload bytea, _event_type text,
  _metadata text, _headers bytea, _schema_version bigint, _aggregate_version bigint, _event_id text, _payload_digest text)
RETURNS pgcursus.job_details
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _decoded CONSTANT jsonb := other_headers(_headers, _event_type, _schema_version, _aggregate_version, _metadata);
BEGIN
  IF NOT is_dead_letter(_letters, _decoded ->> '__dlq.errors.topic', _key, _payload, _event_type, _metadata, _headers,
                        _schema_version, _aggregate_version, _event_id, _payload_digest) THEN
    RETURN NULL;
  END IF;
  RETURN ROW(
    dead_letter_id(_decoded), 'dead', _event_type, (_decoded ->> '__dlq.errors.delivery.count')::int,
    _decoded ->> '__dlq.errors.message', NULL, coalesce(record_timestamp(_unix_ms), _failed_at), _failed_at, _key, _payload,
    octet_length(_payload),
    nullif(_decoded - ARRAY['__dlq.errors.group', '__dlq.errors.topic', '__dlq.errors.partition', '__dlq.errors.offset',
                            '__dlq.errors.delivery.count', '__dlq.errors.message', '__dlq.job.id', '__dlq.signature'], '{}'),
    _metadata, (_decoded ->> '__dlq.errors.partition')::int, (_decoded ->> '__dlq.errors.offset')::bigint, _offset)::job_details;
END
$$;
