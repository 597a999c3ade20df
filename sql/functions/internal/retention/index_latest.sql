-- index_latest: adds the next chunk of a closed segment to the compaction index.
--
-- Arguments: _cleaner  from lock_cleaner_state(), with indexed_offset in a closed segment;
--            _stable  the last stable offset.
-- Returns:   the new state, for store_cleaner_state().
-- Errors:    none.
-- Tables:    record_batches, transaction_states (read), latest_keys, latest_producers, log_segments (written).
--
-- Rows are indexed in offset order, so a new entry always supersedes the existing one. Transactional records are
-- compacted only if they are idempotent, as those of Kafka producers are; other transactional records are never
-- removed and supersede nothing. A producer whose state save_producer_states() preserves for long enough does not
-- need its latest record kept.
CREATE OR REPLACE FUNCTION pgcursus_internal.index_latest(_cleaner pgcursus_internal.cleaner_states, _stable bigint)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _from    bigint := _cleaner.indexed_offset;
  _segment log_segments := segment_at(_cleaner.log_id, _cleaner.partition, _cleaner.indexed_offset);
  _end     bigint := least(_segment.end_offset, _stable);
  _to      bigint := chunk_end(_cleaner.log_id, _cleaner.partition, _from, _end, 1000);
  _seen    record;
BEGIN
  _cleaner.indexed_offset := coalesce(_to, _end);
  WITH records AS MATERIALIZED (
    SELECT b.base_offset + coalesce(r.offset_delta, r.n - 1) AS record_offset, r.byte_count,
           CASE WHEN (b.transaction_id IS NULL OR b.idempotent) THEN short_key(r.key) END AS record_key,
           coalesce(x.state, '') NOT IN ('prepare_abort', 'aborted') AS is_valid,
           r.payload IS NULL AS is_deletion,
           b.transaction_id IS NOT NULL AND NOT b.idempotent AND r.key IS NOT NULL AS stays,
           CASE WHEN NOT b.idempotent OR (b.transaction_id IS NULL AND b.producer_id !~ '^producer [0-9]+$')
                THEN short_key(convert_to(nullif(CASE WHEN b.producer_ids IS NULL THEN b.producer_id
                                                      ELSE r.producer_id END, ''), 'UTF8')) END AS producer_key
      FROM record_batches b
      LEFT JOIN transaction_states x USING (transaction_id)
     CROSS JOIN LATERAL unnest(record_sizes(b), b.payloads, b.keys, b.offset_deltas, b.producer_ids)
           WITH ORDINALITY AS r (byte_count, payload, key, offset_delta, producer_id, n)
     WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition
       AND b.base_offset >= _from AND b.base_offset < _cleaner.indexed_offset AND b.kind = batch_kind('data')
  ), newest AS MATERIALIZED (
    SELECT DISTINCT ON (r.record_key) r.record_key, r.record_offset, r.byte_count,
           CASE WHEN r.is_deletion THEN clock_timestamp() END AS deleted_at
      FROM records r
     WHERE r.record_key IS NOT NULL AND r.is_valid
     ORDER BY r.record_key, r.record_offset DESC
  ), superseded AS (
    SELECT k.byte_count
      FROM newest n
     CROSS JOIN LATERAL (
           SELECT l.byte_count
             FROM latest_keys l
            WHERE l.log_id = _cleaner.log_id AND l.partition = _cleaner.partition AND l.record_key = n.record_key
           OFFSET 0) k  -- a lookup for each key, not a scan of the partition's keys
  ), stored AS (
    INSERT INTO latest_keys (log_id, partition, byte_count, record_offset, record_key, deleted_at)
    SELECT _cleaner.log_id, _cleaner.partition, n.byte_count, n.record_offset, n.record_key, n.deleted_at
      FROM newest n
        ON CONFLICT (log_id, partition, record_key) DO UPDATE
       SET (byte_count, record_offset, deleted_at) = (excluded.byte_count, excluded.record_offset, excluded.deleted_at)
  ), anchored AS (
    INSERT INTO latest_producers (
      log_id, partition, byte_count, record_offset, producer_key, record_key)
    SELECT DISTINCT ON (r.producer_key) _cleaner.log_id, _cleaner.partition, r.byte_count,
           r.record_offset, r.producer_key, r.record_key
      FROM records r
     WHERE r.producer_key IS NOT NULL
     ORDER BY r.producer_key, r.record_offset DESC
        ON CONFLICT (log_id, partition, producer_key) DO UPDATE
       SET (byte_count, record_offset, record_key) =
           (excluded.byte_count, excluded.record_offset, excluded.record_key)
  )
  SELECT (SELECT coalesce(sum(r.byte_count), 0) FROM records r WHERE r.record_key IS NOT NULL) AS keyed,
         (SELECT coalesce(sum(n.byte_count), 0) FROM newest n) AS latest,
         (SELECT coalesce(sum(s.byte_count), 0) FROM superseded s) AS superseded,
         (SELECT min(n.deleted_at) FROM newest n) AS deleted_since,
         (SELECT coalesce(bool_or(r.stays), false) FROM records r) AS stays
    INTO _seen;
  _cleaner.keeps_keys := _cleaner.keeps_keys OR _seen.stays;
  _cleaner.deleted_since := least(_cleaner.deleted_since, _seen.deleted_since);
  _cleaner.keyed_bytes := _cleaner.keyed_bytes + _seen.keyed;
  _cleaner.latest_bytes := _cleaner.latest_bytes + _seen.latest - _seen.superseded;
  UPDATE log_segments s
     SET keyed_bytes = s.keyed_bytes + _seen.keyed
   WHERE s.log_id = _cleaner.log_id AND s.partition = _cleaner.partition
     AND s.base_offset = _segment.base_offset;
  RETURN _cleaner;
END
$$;
