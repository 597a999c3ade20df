-- delay_records: the rest of append() for a batch with records that are not due: stores those, and appends the others.
--
-- Arguments: _deliver_times  per record, the due time in Unix milliseconds, or NULL to append it now;
--            _producer_id    NULL unless the batch is idempotent; _first_sequence, _last_sequence  as they are stored;
--            the rest as append(), which has locked the partition and made all its checks.
-- Returns:   as append(), with last_offset -1. base_offset and appended_count describe the appended records.
-- Errors:    as append().
-- Tables:    delayed_records, producer_states (written), and as count_delayed_records() and append().
--
-- A row of an idempotent producer has one offset per sequence number, which such a batch cannot satisfy. Its sequence
-- numbers therefore go to producer_states, and its records enter the log without a producer.
CREATE OR REPLACE FUNCTION pgcursus_internal.delay_records(
  _log_id bigint, _revision bigint, _partition int, _deliver_times bigint[], _producer_id text, _producer_epoch bigint,
  _first_sequence bigint, _last_sequence bigint, _payloads bytea[], _keys bytea[], _timestamps bigint[],
  _event_types text[], _schema_versions bigint[], _aggregate_versions bigint[], _metadata text[], _event_ids text[],
  _payload_digests text[], _headers bytea[])
RETURNS pgcursus_internal.append_result
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _topic  CONSTANT text := (SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id);
  _is_due CONSTANT boolean[] := ARRAY(SELECT d IS NULL FROM unnest(_deliver_times) d);
  _count  int;
  _result append_result := not_appended('appended');
BEGIN
  IF to_regclass('pgcursus_internal.disk_reserve') IS NULL THEN
    PERFORM fail_disk_full();
  END IF;
  _result.appended_at := clock_timestamp();
  INSERT INTO delayed_records (
    deliver_at, log_id, partition, topic, byte_count, created_at, key, payload, event_type, metadata, headers,
    schema_version, aggregate_version, event_id, payload_digest)
  SELECT to_timestamp(r.deliver_time / 1000) + r.deliver_time % 1000 * interval '1 millisecond', _log_id, _partition, _topic,
         record_size(r.key, r.payload, r.headers, r.event_type, r.metadata, r.event_id, r.payload_digest),
         r.created_at, r.key, r.payload, r.event_type, r.metadata, r.headers, r.schema_version, r.aggregate_version,
         r.event_id, r.payload_digest
    FROM unnest(_deliver_times, _timestamps, _keys, _payloads, _event_types, _metadata, _headers, _schema_versions,
                _aggregate_versions, _event_ids, _payload_digests) WITH ORDINALITY
         AS r (deliver_time, created_at, key, payload, event_type, metadata, headers, schema_version, aggregate_version,
               event_id, payload_digest, ordinal)
   WHERE r.deliver_time IS NOT NULL
   ORDER BY r.ordinal;
  GET DIAGNOSTICS _count = ROW_COUNT;
  PERFORM count_delayed_records(_log_id, _count, to_timestamp(min(d) / 1000)) FROM unnest(_deliver_times) d;
  IF _producer_id IS NOT NULL THEN
    INSERT INTO producer_states AS s (
      log_id, partition, producer_id, producer_epoch, last_sequence, last_offset, first_delayed_sequence)
    VALUES (_log_id, _partition, _producer_id, _producer_epoch, _last_sequence, -1, _first_sequence)
        ON CONFLICT (log_id, partition, producer_id) DO UPDATE
       SET (producer_epoch, last_sequence, last_offset, kept_at, first_delayed_sequence) =
           (_producer_epoch, _last_sequence, -1, now(), least(s.first_delayed_sequence, _first_sequence));
  END IF;
  IF _count < cardinality(_payloads) THEN
    _result := append(
      _log_id, _revision, _partition, cardinality(_payloads) - _count, NULL, _strict => true,
      _payloads => keep_elements(_payloads, _is_due), _keys => keep_elements(_keys, _is_due),
      _timestamps => keep_elements(_timestamps, _is_due),
      _event_types => keep_elements(_event_types, _is_due), _schema_versions => keep_elements(_schema_versions, _is_due),
      _aggregate_versions => keep_elements(_aggregate_versions, _is_due), _metadata => keep_elements(_metadata, _is_due),
      _event_ids => keep_elements(_event_ids, _is_due), _payload_digests => keep_elements(_payload_digests, _is_due),
      _headers => keep_elements(_headers, _is_due));
    IF _result.status <> 'appended' THEN
      PERFORM fail_append(_log_id, _partition, describe_rejection(_result));
    END IF;
  END IF;
  _result.last_offset := -1;
  RETURN _result;
END
$$;
