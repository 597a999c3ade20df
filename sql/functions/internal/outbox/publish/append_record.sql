-- append_record: appends one record, without a producer ID, as a single batch after the partition's outbox records.
--
-- Errors:    as flush_outbox() and append().
-- Tables:    as flush_outbox() and append().
CREATE OR REPLACE FUNCTION pgcursus_internal.append_record(
  _log_id bigint, _partition int, _key bytea, _payload bytea, _event_type text, _metadata text,
  _timestamp timestamptz, _headers bytea DEFAULT NULL)
RETURNS pgcursus_internal.append_result
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT flush_outbox(_log_id, _partition);
  SELECT a.*
    FROM append(
           _log_id, NULL, _partition, 1, record_size(_key, _payload, _headers, _event_type, _metadata),
           _payloads => ARRAY[_payload], _keys => array_of(_key),
           _timestamps => array_of(floor(extract(epoch FROM _timestamp) * 1000)::bigint),
           _event_types => array_of(_event_type), _metadata => array_of(_metadata), _headers => array_of(_headers)) a
$$;
