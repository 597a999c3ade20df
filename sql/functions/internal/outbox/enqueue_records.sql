-- enqueue_records: inserts several records into the outbox.
--
-- Arguments: _found  the topic's definition; _partition  the partition of all records; NULL: use choose_partition();
--            the rest  one element per record, or NULL if no record has a value.
-- Returns:   the ids in outbox_records, in array order; NULL without records.
-- Errors:    invalid_parameter_value for arrays that differ in length, and as publish().
-- Tables:    outbox_records (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.enqueue_records(
  _found pgcursus_internal.topic_definitions, _keys bytea[], _payloads bytea[], _partition int, _event_types text[],
  _metadata text[], _created_at timestamptz[], _headers jsonb[], _idempotency_keys text[])
RETURNS bigint[]
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _count  CONSTANT int := coalesce(cardinality(_payloads), 0);
  _staged record;
BEGIN
  IF EXISTS (SELECT FROM unnest(ARRAY[
               cardinality(_keys), cardinality(_event_types), cardinality(_metadata), cardinality(_created_at),
               cardinality(_headers), cardinality(_idempotency_keys)]) l WHERE l <> _count) THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('each array must be null or have the same length as payloads (%s)', _count);
  END IF;
  IF pg_sequence_last_value('storage_over_limit') > 0 THEN
    PERFORM check_storage_limit() WHERE NOT is_exempt_from_storage_limit(_found.log_id, _keys, _payloads);
  END IF;
  PERFORM check_log_not_removed(_found.log_id, _found.name);
  WITH staged AS (
    INSERT INTO outbox_records (
      xid, log_id, partition, byte_count, created_at, key, payload, event_type, metadata, headers, idempotency_key, topic)
    SELECT pg_current_xact_id(), _found.log_id,
           choose_partition(_found.partitioner, _found.partition_count, _partition, r.key),
           record_size(r.key, r.payload, r.block, r.event_type, r.metadata),
           floor(extract(epoch FROM r.created_at) * 1000)::bigint, r.key, r.payload, r.event_type, r.metadata, r.block,
           r.idempotency_key, _found.name
      FROM (SELECT u.*, header_block(u.headers) AS block
              FROM unnest(_keys, _payloads, _event_types, _metadata, _created_at, _headers, _idempotency_keys)
                   WITH ORDINALITY AS u (key, payload, event_type, metadata, created_at, headers, idempotency_key, ordinal)
             ORDER BY u.ordinal) r
    RETURNING id, byte_count, int_at(headers, 1) AS header_count, octet_length(idempotency_key) AS key_bytes
  )
  SELECT array_agg(s.id ORDER BY s.id) AS ids,
         admit_record(_found.name, _found.max_batch_bytes, max(s.byte_count), max(s.header_count), max(s.key_bytes))
    INTO _staged
    FROM staged s;
  RETURN _staged.ids;
END
$$;
