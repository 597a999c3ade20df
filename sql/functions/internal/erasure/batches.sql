-- Removing erased records from the rows of a partition.
--
-- Problem
--   Compaction removes records only from closed segments of unpacked rows, and never a partition's last record. An
--   erasure may reach any row, and readers must still pass the gap.
--
-- Design
--   erase_from_rows() rewrites and deletes rows with compaction's functions (retention/compaction_pass.sql), which keep the
--   offsets and the producers' state, and notify the brokers. It first unpacks a packed row that stays in part. A
--   partition's last row is replaced by a marker, as at the end of an import; see skip_to_offset().
--
-- Invariants
--   * The caller holds the partition's row in partition_states, but not its append lock. The last row keeps its
--     last_offset, so a concurrent append finds the same log end.
--   * The segments, the cleaner state and the compaction index account for the records that remain.
--   * erasure_count rises, so that a standby that still has the records serves no read (log_version()).

-- erase_from_rows: removes records from a partition's rows.
--
-- Arguments: _batches  from find_erased_batches().
-- Tables:    partition_states (written), record_batches (read), and as measure_segments(), erase_from_batch(),
--            delete_batches(), add_marker() and finish_chunk().
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_from_rows(
  _topic pgcursus_internal.topic_definitions, _partition int, _batches pgcursus_internal.erased_batch[])
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _log_id  CONSTANT bigint := _topic.log_id;
  _locked  CONSTANT record := lock_cleaner_state(_log_id, _partition);
  _cleaner cleaner_states := _locked.cleaner;
  _final   record;
  _step    record;
  _chunk   record;
BEGIN
  LOOP  -- the size of unmeasured rows is derived from their end_position, which does not shrink
    SELECT m.* INTO _step
      FROM housekeeping_settings s, measure_segments(_topic, _cleaner, s.log_segment_bytes, segment_roll_ms(s)) m;
    _cleaner := _step.cleaner;
    EXIT WHEN _step.is_complete;
  END LOOP;
  PERFORM schedule_retention(_log_id, _partition);
  SELECT b.tableoid AS table_id, b AS batch INTO _final
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition
     AND b.base_offset = (SELECT batch_start(_log_id, _partition, 9223372036854775807));
  FOR _chunk IN
    SELECT s.segment, max(e.end_offset) AS end_offset, bool_or(b.is_whole) AS has_deleted_rows,
           array_agg(b.base_offset) FILTER (WHERE b.is_whole) AS emptied, sum(e.latest_bytes) AS latest_bytes,
           coalesce(sum(e.bytes) FILTER (WHERE b.base_offset >= _locked.earliest), 0) AS bytes,
           coalesce(sum(e.keyed_bytes) FILTER (WHERE b.base_offset >= _locked.earliest), 0) AS keyed_bytes
      FROM unnest(_batches) b
     CROSS JOIN LATERAL erase_from_batch(_locked.cleaner, b) e
     CROSS JOIN LATERAL (SELECT segment_at(_log_id, _partition, b.base_offset) AS segment OFFSET 0) s
     GROUP BY s.segment
  LOOP
    PERFORM delete_batches(_log_id, _partition, _chunk.emptied);
    PERFORM add_marker(_final.table_id, _final.batch) WHERE (_final.batch).base_offset = ANY (_chunk.emptied);
    _cleaner.latest_bytes := _cleaner.latest_bytes - _chunk.latest_bytes::bigint;
    _cleaner := finish_chunk(_cleaner, _chunk.segment, _chunk.end_offset, _is_changed => true, _bytes => _chunk.bytes::bigint,
                             _keyed_bytes => _chunk.keyed_bytes::bigint, _has_deleted_rows => _chunk.has_deleted_rows);
  END LOOP;
  PERFORM store_cleaner_state(_cleaner);
  UPDATE partition_states p SET erasure_count = p.erasure_count + 1 WHERE p.log_id = _log_id AND p.partition = _partition;
END
$$;

-- erase_from_batch (private): removes the erased records of one row from the compaction index, and from the row if others stay.
--
-- Returns:   end_offset  after the row; bytes  by which it shrinks; keyed_bytes, latest_bytes  as in the cleaner state.
-- Tables:    latest_keys (written), record_batches (read), and as unpack_batch() and keep_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.erase_from_batch(
  _cleaner pgcursus_internal.cleaner_states, _batch pgcursus_internal.erased_batch,
  OUT end_offset bigint, OUT bytes bigint, OUT keyed_bytes bigint, OUT latest_bytes bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _is_indexed CONSTANT boolean := (_batch.base_offset < _cleaner.indexed_offset) IS TRUE;
  _row        record_batches;
  _split      record;
  _stripped   record;
BEGIN
  SELECT b.* INTO STRICT _row
    FROM record_batches b
   WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition AND b.base_offset = _batch.base_offset;
  end_offset := _row.last_offset + 1;
  bytes := _row.byte_count::bigint;
  keyed_bytes := 0;
  latest_bytes := 0;
  IF _batch.is_whole AND NOT _is_indexed THEN
    RETURN;
  ELSIF _batch.is_packed THEN
    _row := unpack_batch(_row);
  END IF;

  SELECT array_agg(NOT r.is_erased) AS keep, coalesce(sum(r.byte_count) FILTER (WHERE r.is_erased), 0) AS bytes,
         coalesce(sum(r.byte_count) FILTER (WHERE r.is_erased AND r.key IS NOT NULL), 0) AS keyed_bytes,
         array_agg(short_key(r.key)) FILTER (WHERE r.is_erased AND _is_indexed) AS keys
    INTO _split
    FROM (SELECT e.byte_count, e.key, _batch.offsets @> (_row.base_offset + coalesce(e.offset_delta, e.n - 1)) AS is_erased
            FROM (SELECT unnest(record_sizes(_row)), unnest(_row.keys), unnest(_row.offset_deltas), generate_series(1, _row.record_count))
                 AS e (byte_count, key, offset_delta, n)) r;
  IF _is_indexed THEN
    keyed_bytes := _split.keyed_bytes;
    WITH gone AS (
      DELETE FROM latest_keys k
       WHERE k.log_id = _cleaner.log_id AND k.partition = _cleaner.partition AND k.record_key = ANY (_split.keys)
         AND _batch.offsets @> k.record_offset
      RETURNING k.byte_count)
    SELECT coalesce(sum(g.byte_count), 0) INTO latest_bytes FROM gone g;
  END IF;
  IF NOT _batch.is_whole THEN
    bytes := bytes - (_row.byte_count - _split.bytes);
    PERFORM keep_records(_cleaner.log_id, _cleaner.partition, _row.base_offset, _split.keep, _split.bytes);
  END IF;
  IF NOT isempty(_batch.tombstones) THEN
    _stripped := strip_tombstones(_cleaner.log_id, _cleaner.partition, _row.base_offset, _batch.tombstones);
    bytes := bytes + _stripped.bytes;
    keyed_bytes := keyed_bytes + _stripped.bytes * _is_indexed::int;
    latest_bytes := latest_bytes + _stripped.latest_bytes;
  END IF;
END
$$;

-- strip_tombstones (private): removes the headers and the metadata of some records of a row of arrays.
--
-- Returns:   bytes  by which the row shrinks; latest_bytes  the part of them that the compaction index has counted.
-- Tables:    record_batches, latest_keys (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.strip_tombstones(
  _log_id bigint, _partition int, _base_offset bigint, _offsets int8multirange, OUT bytes bigint, OUT latest_bytes bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
BEGIN
  WITH records AS (
    SELECT o.record_offset, e.key, CASE WHEN NOT s.is_stripped THEN e.headers END AS headers,
           CASE WHEN NOT s.is_stripped THEN e.metadata END AS metadata,
           CASE WHEN s.is_stripped THEN record_size(e.key, NULL, e.headers, NULL, e.metadata) - record_size(e.key, NULL, NULL) ELSE 0 END AS removed
      FROM record_batches b
     CROSS JOIN LATERAL (SELECT unnest(b.keys), unnest(b.headers), unnest(b.metadata), unnest(b.offset_deltas), generate_series(1, b.record_count))
           AS e (key, headers, metadata, offset_delta, n)
     CROSS JOIN LATERAL (SELECT b.base_offset + coalesce(e.offset_delta, e.n - 1)) AS o (record_offset)
     CROSS JOIN LATERAL (SELECT _offsets @> o.record_offset) AS s (is_stripped)
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base_offset
  ), rewritten AS (
    UPDATE record_batches b
       SET (headers, metadata, byte_count) = (
             SELECT CASE WHEN count(r.headers) > 0 THEN array_agg(r.headers ORDER BY r.record_offset) END,
                    CASE WHEN count(r.metadata) > 0 THEN array_agg(r.metadata ORDER BY r.record_offset) END, b.byte_count - sum(r.removed)
               FROM records r)
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _base_offset
  ), indexed AS (
    UPDATE latest_keys k SET byte_count = k.byte_count - r.removed
      FROM records r
     WHERE r.removed > 0 AND (k.log_id, k.partition, k.record_key, k.record_offset) = (_log_id, _partition, short_key(r.key), r.record_offset)
    RETURNING r.removed
  )
  SELECT (SELECT sum(r.removed) FROM records r), (SELECT coalesce(sum(i.removed), 0) FROM indexed i) INTO bytes, latest_bytes;
END
$$;

-- unpack_batch (private): rewrites a packed row as a row of arrays, and returns it.
--
-- Tables:    record_batches (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.unpack_batch(_row pgcursus_internal.record_batches)
RETURNS pgcursus_internal.record_batches
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
BEGIN
  UPDATE record_batches b
     SET (payloads, keys, timestamps, event_types, schema_versions, aggregate_versions, metadata, headers, byte_count) = (
           SELECT array_agg(u.payload), array_agg(u.key), CASE WHEN b.timestamps IS NOT NULL THEN array_agg(u.unix_ms) END,
                  array_agg(u.event_type), array_agg(u.schema_version), array_agg(u.aggregate_version), array_agg(u.metadata),
                  array_agg(u.headers),
                  sum(record_size(u.key, u.payload, u.headers, u.event_type, u.metadata, _producer_id => b.producer_id))
             FROM unpack_records(b.packed, b.compression, b.packed_skip, b.record_count, b.timestamps, b.timestamp_starts) u),
         packed = NULL, packed_timestamp = NULL, packed_skip = NULL, timestamp_starts = NULL
   WHERE b.log_id = _row.log_id AND b.partition = _row.partition AND b.base_offset = _row.base_offset
  RETURNING b.* INTO _row;
  RETURN _row;
END
$$;
