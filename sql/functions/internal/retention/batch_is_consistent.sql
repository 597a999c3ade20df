-- batch_is_consistent: whether a row of record_batches is internally consistent.
--
-- Arguments: _batch  the row, which is read completely.
-- Returns:   false if its columns disagree about the number, size or offsets of the records. Packed records are
--            not decompressed.
-- Errors:    data_corrupted when PostgreSQL cannot read it.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.batch_is_consistent(_batch pgcursus_internal.record_batches)
RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT _batch.record_count > 0
     AND CASE WHEN _batch.packed IS NULL
              THEN _batch.payloads IS NOT NULL AND (SELECT sum(s) FROM unnest(record_sizes(_batch)) s) = _batch.byte_count
                   AND coalesce(cardinality(_batch.timestamps), _batch.record_count) = _batch.record_count
              -- octet_length() alone would not read the value.
              ELSE octet_length(_batch.packed || bytea '') = _batch.byte_count AND _batch.payloads IS NULL
                   AND _batch.compression BETWEEN 0 AND 4
                   AND cardinality(_batch.timestamps) IS NOT DISTINCT FROM cardinality(_batch.timestamp_starts)
                   AND _batch.record_count > ALL (coalesce(_batch.timestamp_starts, '{}'))
         END
     AND _batch.record_count = ALL (array_remove(ARRAY[
           cardinality(_batch.payloads), cardinality(_batch.keys),
           cardinality(_batch.offset_deltas), cardinality(_batch.sequences), cardinality(_batch.producer_ids),
           cardinality(_batch.producer_epochs), cardinality(_batch.event_types), cardinality(_batch.schema_versions),
           cardinality(_batch.aggregate_versions), cardinality(_batch.event_ids), cardinality(_batch.payload_digests),
           cardinality(_batch.metadata), cardinality(_batch.headers), cardinality(_batch.append_delays)], NULL))
     AND CASE WHEN _batch.offset_deltas IS NULL
              THEN _batch.last_offset - _batch.base_offset + 1 = _batch.record_count
              ELSE (SELECT min(d.delta) >= 0 AND max(d.delta) <= _batch.last_offset - _batch.base_offset
                           AND bool_and(d.delta > d.before IS NOT false)
                      FROM (SELECT u.delta, lag(u.delta) OVER (ORDER BY u.n) AS before
                              FROM unnest(_batch.offset_deltas) WITH ORDINALITY AS u (delta, n)) d)
         END
$$;
