-- compact_batches: compacts the next chunk of rows of a compaction pass.
--
-- Arguments: _cleaner  from lock_cleaner_state(), with a pass in progress;
--            _before  tombstones with an earlier deleted_at may be removed.
-- Returns:   cleaner  the new state, in which pass_offset and pass_end are NULL if the pass has finished;
--            done  the number of rows rewritten or deleted; records, bytes  the amounts removed.
-- Errors:    none.
-- Tables:    record_batches, log_segments, partition_states, latest_keys (written), latest_producers,
--            transaction_states (read), and as save_producer_states(), compact_markers(), forget_compacted_jobs() and
--            merge_empty_segments().
--
-- Once index_latest() has indexed its key, a record is removed if a closed segment has a later record with that key, or
-- if its transaction was aborted. Each producer's latest record is kept.
--
-- A tombstone is removed when delete.retention.ms has passed since the last older record of its key was removed: a
-- consumer that has read such a record has that long to reach the tombstone.
--
-- The partition's last record is always kept, so that consumers reach the end offset. A partly compacted row keeps its
-- offset and sequence ranges, which lookups and duplicate detection depend on.
--
-- Each key is looked up. A join may read all keys of the partition for each row, if the statistics show few of them.
CREATE OR REPLACE FUNCTION pgcursus_internal.compact_batches(
  _cleaner pgcursus_internal.cleaner_states, _before timestamptz, OUT cleaner pgcursus_internal.cleaner_states, OUT done bigint, OUT records bigint,
  OUT bytes bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _segment     log_segments := segment_at(_cleaner.log_id, _cleaner.partition, _cleaner.pass_offset);
  _end         bigint := least(_segment.end_offset, _cleaner.pass_end);
  _to          bigint := coalesce(chunk_end(_cleaner.log_id, _cleaner.partition, _cleaner.pass_offset, _end, 1000), _end);
  _last        bigint := (SELECT b.base_offset + coalesce(b.offset_deltas[b.record_count], b.record_count - 1)
                            FROM record_batches b
                           WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition
                           ORDER BY b.base_offset DESC
                           LIMIT 1);
  _empty_bases bigint[] := ARRAY[]::bigint[];
  _freed       bigint;
  _batch       record;
  _markers     record;
BEGIN
  cleaner := _cleaner;
  done := 0;
  records := 0;
  bytes := 0;
  IF coalesce(cleaner.deleted_since, cleaner.last_deleted_at) IS NOT NULL THEN
    UPDATE latest_keys k
       SET deleted_at = clock_timestamp()
     WHERE k.ctid = ANY (ARRAY(
             SELECT (SELECT l.ctid
                       FROM latest_keys l
                      WHERE l.log_id = _cleaner.log_id AND l.partition = _cleaner.partition AND l.record_key = short_key(e.key)
                        AND l.deleted_at IS NOT NULL AND l.record_offset > b.base_offset + coalesce(e.offset_delta, e.n - 1))
               FROM record_batches b
              CROSS JOIN LATERAL unnest(b.keys, b.offset_deltas) WITH ORDINALITY AS e (key, offset_delta, n)
              WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition
                AND b.base_offset >= _cleaner.pass_offset AND b.base_offset < _to AND e.key IS NOT NULL));
  END IF;
  FOR _batch IN
    SELECT b.base_offset, j.*
      FROM record_batches b
      LEFT JOIN transaction_states x USING (transaction_id)
     CROSS JOIN LATERAL (
           SELECT array_agg(NOT r.is_removed ORDER BY r.n) AS keep,
                  count(*) FILTER (WHERE NOT r.is_removed) AS kept_count,
                  count(*) FILTER (WHERE r.is_removed) AS removed_count,
                  sum(r.byte_count) FILTER (WHERE r.is_removed) AS removed_bytes,
                  array_agg(r.record_key) FILTER (WHERE r.is_removed AND r.is_newest) AS removed_keys,
                  min(r.deleted_at) FILTER (WHERE r.is_newest AND NOT r.is_last AND r.deleted_at >= _before) AS deleted_since,
                  min(r.deleted_at) FILTER (WHERE r.is_newest AND r.is_last) AS last_deleted_at
             FROM (SELECT e.n, e.byte_count, k.record_key, k.deleted_at, k.record_offset = o.record_offset AS is_newest,
                          o.record_offset = _last AS is_last,
                          coalesce(e.key IS NOT NULL AND o.record_offset <> _last
                                   AND p.record_offset IS DISTINCT FROM o.record_offset
                                   AND (k.record_offset > o.record_offset
                                        OR x.state IN ('prepare_abort', 'aborted')
                                        OR (k.record_offset = o.record_offset AND k.deleted_at < _before
                                            AND NOT _cleaner.keeps_keys
                                            AND NOT EXISTS (SELECT  -- an older record is kept
                                                              FROM latest_producers a
                                                             WHERE a.log_id = k.log_id AND a.partition = k.partition
                                                               AND a.record_key = k.record_key))), false) AS is_removed
                     FROM unnest(record_sizes(b), b.keys, b.offset_deltas, b.producer_ids)
                          WITH ORDINALITY AS e (byte_count, key, offset_delta, producer_id, n)
                    CROSS JOIN LATERAL (SELECT b.base_offset + coalesce(e.offset_delta, e.n - 1) AS record_offset) o
                     LEFT JOIN LATERAL (
                          SELECT l.log_id, l.partition, l.record_key, l.record_offset, l.deleted_at
                            FROM latest_keys l
                           WHERE l.log_id = _cleaner.log_id AND l.partition = _cleaner.partition
                             AND l.record_key = short_key(e.key)
                          OFFSET 0) k ON true
                     LEFT JOIN LATERAL (
                          SELECT l.record_offset
                            FROM latest_producers l
                           WHERE l.log_id = _cleaner.log_id AND l.partition = _cleaner.partition
                             AND l.producer_key = short_key(convert_to(
                                   CASE WHEN b.producer_ids IS NULL THEN b.producer_id ELSE e.producer_id END, 'UTF8'))
                          OFFSET 0) p ON true) r) j
     WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition
       AND b.base_offset >= _cleaner.pass_offset AND b.base_offset < _to
       AND b.kind = batch_kind('data') AND (b.transaction_id IS NULL OR b.idempotent) AND b.keys IS NOT NULL
       AND (j.removed_count > 0 OR j.deleted_since IS NOT NULL OR j.last_deleted_at IS NOT NULL)
  LOOP
    cleaner.pass_deleted_since := least(cleaner.pass_deleted_since, _batch.deleted_since);
    cleaner.last_deleted_at := coalesce(_batch.last_deleted_at, cleaner.last_deleted_at);
    CONTINUE WHEN _batch.removed_count = 0;
    IF _batch.removed_keys IS NOT NULL THEN
      WITH gone AS (
        DELETE FROM latest_keys k
         WHERE k.log_id = cleaner.log_id AND k.partition = cleaner.partition AND k.record_key = ANY (_batch.removed_keys)
        RETURNING k.byte_count)
      SELECT sum(g.byte_count) INTO _freed FROM gone g;
      cleaner.latest_bytes := cleaner.latest_bytes - _freed;
    END IF;
    done := done + 1;
    records := records + _batch.removed_count;
    bytes := bytes + _batch.removed_bytes;
    IF _batch.kept_count = 0 THEN
      _empty_bases := _empty_bases || _batch.base_offset;
    ELSE
      PERFORM keep_records(cleaner.log_id, cleaner.partition, _batch.base_offset, _batch.keep,
                           _batch.removed_bytes);
    END IF;
  END LOOP;
  IF cardinality(_empty_bases) > 0 THEN
    PERFORM save_producer_states(cleaner.log_id, cleaner.partition, _empty_bases);
    DELETE FROM record_batches b
     WHERE b.log_id = cleaner.log_id AND b.partition = cleaner.partition
       AND b.base_offset = ANY (_empty_bases);
  END IF;
  PERFORM forget_compacted_jobs(cleaner.log_id, cleaner.partition, cleaner.pass_offset, _to);
  _markers := compact_markers(cleaner.log_id, cleaner.partition, cleaner.pass_offset, least(_to, _last), _before);
  cleaner.pass_deleted_since := least(cleaner.pass_deleted_since, _markers.emptied_since);
  IF cardinality(_empty_bases) > 0 OR _markers.removed_count > 0 THEN
    -- The end offset does not move, but the update lets check_snapshot() detect the deletion.
    UPDATE partition_states p
       SET end_offset = greatest(p.end_offset, _to)
     WHERE p.log_id = cleaner.log_id AND p.partition = cleaner.partition;
  END IF;

  done := done + _markers.removed_count;
  IF done > 0 THEN
    UPDATE log_segments s
       SET (byte_count, keyed_bytes) = (s.byte_count - bytes - _markers.removed_bytes, s.keyed_bytes - bytes)
     WHERE s.log_id = cleaner.log_id AND s.partition = cleaner.partition
       AND s.base_offset = _segment.base_offset;
    cleaner.closed_bytes := cleaner.closed_bytes - bytes - _markers.removed_bytes;
    cleaner.keyed_bytes := cleaner.keyed_bytes - bytes;
    PERFORM notify_trimmed(cleaner.log_id, cleaner.partition, _to);
  END IF;
  IF _to = _segment.end_offset THEN
    PERFORM merge_empty_segments(cleaner.log_id, cleaner.partition, _segment.base_offset);
  END IF;
  cleaner.cleaned_offset := greatest(cleaner.cleaned_offset, _to);
  IF _to < cleaner.pass_end THEN
    cleaner.pass_offset := _to;
  ELSE
    cleaner.pass_offset := NULL;
    cleaner.pass_end := NULL;
    cleaner.deleted_since := cleaner.pass_deleted_since;
    cleaner.pass_deleted_since := NULL;
  END IF;
END
$$;
