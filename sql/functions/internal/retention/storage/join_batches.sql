-- join_batches: concatenates several rows of record_batches into one.
--
-- Arguments: _batches  adjacent rows selected by merge_batches(), in offset order.
-- Returns:   the combined row; a single row is returned unchanged.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.join_batches(_batches pgcursus_internal.record_batches[])
RETURNS pgcursus_internal.record_batches
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _row record_batches := _batches[1];
BEGIN
  IF cardinality(_batches) = 1 THEN
    RETURN _row;
  END IF;
  SELECT max(b.last_offset), sum(b.record_count)::int, sum(b.byte_count)::int, max(b.max_timestamp),
         max(b.peak_timestamp), max(b.end_position)
    INTO _row.last_offset, _row.record_count, _row.byte_count, _row.max_timestamp, _row.peak_timestamp, _row.end_position
    FROM unnest(_batches) b;
  SELECT array_agg(r.payload), array_agg(r.delay),
         CASE WHEN count(r.key) > 0 THEN array_agg(r.key) END,
         CASE WHEN count(r.unix_ms) > 0 THEN array_agg(r.unix_ms) END,
         CASE WHEN count(r.event_type) > 0 THEN array_agg(r.event_type) END,
         CASE WHEN count(r.schema_version) > 0 THEN array_agg(r.schema_version) END,
         CASE WHEN count(r.aggregate_version) > 0 THEN array_agg(r.aggregate_version) END,
         CASE WHEN count(r.event_id) > 0 THEN array_agg(r.event_id) END,
         CASE WHEN count(r.payload_digest) > 0 THEN array_agg(r.payload_digest) END,
         CASE WHEN count(r.metadata) > 0 THEN array_agg(r.metadata) END,
         CASE WHEN count(r.headers) > 0 THEN array_agg(r.headers) END,
         CASE WHEN count(r.producer_id) > 0 THEN array_agg(r.producer_id) END,
         CASE WHEN count(r.producer_epoch) > 0 THEN array_agg(r.producer_epoch) END,
         CASE WHEN count(r.sequence) > 0 THEN array_agg(r.sequence) END
    INTO _row.payloads, _row.append_delays, _row.keys, _row.timestamps, _row.event_types, _row.schema_versions,
         _row.aggregate_versions, _row.event_ids, _row.payload_digests, _row.metadata, _row.headers,
         _row.producer_ids, _row.producer_epochs, _row.sequences
    FROM (SELECT (extract(epoch FROM b.appended_at - _row.appended_at) * 1000000)::bigint AS delay,
                 unnest(b.payloads) AS payload, unnest(b.keys) AS key, unnest(b.timestamps) AS unix_ms,
                 unnest(b.event_types) AS event_type, unnest(b.schema_versions) AS schema_version,
                 unnest(b.aggregate_versions) AS aggregate_version, unnest(b.event_ids) AS event_id,
                 unnest(b.payload_digests) AS payload_digest, unnest(b.metadata) AS metadata, unnest(b.headers) AS headers,
                 unnest(coalesce(b.producer_ids, array_fill(b.producer_id, ARRAY[b.record_count]))) AS producer_id,
                 unnest(coalesce(b.producer_epochs, array_fill(b.producer_epoch, ARRAY[b.record_count]))) AS producer_epoch,
                 unnest(CASE WHEN b.sequences IS NOT NULL THEN b.sequences
                             WHEN b.last_sequence - b.first_sequence = b.record_count - 1
                             THEN ARRAY(SELECT generate_series(b.first_sequence, b.last_sequence))
                             ELSE array_fill(b.first_sequence, ARRAY[b.record_count]) END) AS sequence
            FROM unnest(_batches) b) r;
  -- An idempotent producer stays in the scalar columns, where append() searches for duplicates.
  IF _row.idempotent THEN
    _row.last_sequence := _row.sequences[_row.record_count];
    _row.producer_ids := NULL;
    _row.producer_epochs := NULL;
    _row.sequences := NULL;
  ELSE
    _row.producer_id := NULL;
    _row.producer_epoch := NULL;
    _row.first_sequence := NULL;
    _row.last_sequence := NULL;
  END IF;
  RETURN _row;
END
$$;
