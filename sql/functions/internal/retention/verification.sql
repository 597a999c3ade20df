-- Checking the stored record batches for corruption.
--
-- Problem
--   An administrator needs to find damaged rows before a consumer reaches them. One query over a whole log would keep a
--   snapshot for too long, and the first row that PostgreSQL cannot read would abort the query without naming the row.
--
-- Design
--   verify_logs() checks chunks for about 50 ms, and returns the position at which the broker's next call continues. It
--   compares each row's offsets with those of the previous row. batch_is_consistent() compares the columns of one row
--   with each other. If PostgreSQL reports data_corrupted, corrupt_batches() halves the range until it has found the
--   row.
--
-- Invariants
--   * verify_logs() is STABLE, so it reads the rows and the local log start offset in one snapshot. Concurrent
--     retention therefore does not look like a gap.
--   * verify_logs() accepts a gap between two rows only in partitions_with_gaps().

-- verify_logs: one step of checking the stored records for corruption.
--
-- Arguments: _topic, _only  the topic and the partition to check; NULL: all;
--            _log_id, _partition, _offset  where the previous step stopped; initially 0.
-- Returns:   one row per chunk checked; none when finished:
--            next_offset  where to continue; NULL: the partition is finished, and so is the topic if is_last;
--            batch_count, byte_count  the amount read;
--            broken_offsets, broken_bytes  the rows that are inconsistent or follow a gap.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, record_batches (read), and as partitions_with_gaps().
--
-- The rows and the log start offset are read in one snapshot.
CREATE OR REPLACE FUNCTION pgcursus_internal.verify_logs(_topic text, _only int, _log_id bigint, _partition int, _offset bigint)
RETURNS TABLE (
  log_id bigint, partition int, next_offset bigint, topic text, is_last boolean, batch_count bigint, byte_count bigint,
  broken_offsets bigint[], broken_bytes bigint[])
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _deadline pg_catalog.timestamptz := clock_timestamp() + interval '50 ms';
  _target   pg_catalog.record;
  _broken   bigint[];
  _from     bigint;
  _to       bigint;
BEGIN
  FOR _target IN
    SELECT t.log_id, t.name, p.partition, p.earliest_offset,
           EXISTS (SELECT FROM partitions_with_gaps() g WHERE g.log_id = t.log_id AND g.partition = p.partition) AS has_gaps,
           p.partition = coalesce(_only, t.partition_count - 1) AS is_last
      FROM topic_definitions t
      JOIN partition_states p USING (log_id)
     WHERE (t.log_id, p.partition) >= (_log_id, _partition) AND (_topic IS NULL OR t.name = _topic)
       AND (_only IS NULL OR p.partition = _only)
     ORDER BY t.log_id, p.partition
  LOOP
    _from := greatest(_target.earliest_offset,
                      CASE WHEN (_target.log_id, _target.partition) = (_log_id, _partition) THEN _offset END);
    LOOP
      _to := chunk_end(_target.log_id, _target.partition, _from, 9223372036854775807, 10000);
      _broken := CASE WHEN _to IS NOT NULL THEN corrupt_batches(_target.log_id, _target.partition, _from, _to) END;
      SELECT _target.log_id, _target.partition, _to, _target.name, _target.is_last, count(*), coalesce(sum(b.byte_count), 0),
             array_agg(b.base_offset ORDER BY b.base_offset) FILTER (WHERE b.is_broken),
             array_agg(b.byte_count::bigint ORDER BY b.base_offset) FILTER (WHERE b.is_broken)
        INTO log_id, partition, next_offset, topic, is_last, batch_count, byte_count, broken_offsets, broken_bytes
        FROM (SELECT r.base_offset, r.byte_count,
                     r.base_offset = ANY (_broken) OR r.base_offset < r.expected_offset
                     OR (r.base_offset > r.expected_offset AND NOT _target.has_gaps) AS is_broken
                FROM (SELECT s.base_offset, s.byte_count,
                             lag(s.last_offset + 1, 1, _from) OVER (ORDER BY s.base_offset) AS expected_offset
                        FROM record_batches s
                       WHERE s.log_id = _target.log_id AND s.partition = _target.partition
                         AND s.base_offset >= _from AND s.base_offset < _to) r) b;
      RETURN NEXT;
      EXIT WHEN _to IS NULL OR clock_timestamp() > _deadline;
      _from := _to;
    END LOOP;
    EXIT WHEN clock_timestamp() > _deadline;
  END LOOP;
END
$$;

-- partitions_with_gaps: the partitions whose offsets need not be consecutive, because of compaction, a sweep of dead letters,
-- an import or an erasure.
--
-- Tables:    partition_states, cleaner_states, topic_definitions, topic_imports (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.partitions_with_gaps()
RETURNS TABLE (log_id bigint, partition int)
LANGUAGE sql STABLE
AS $$
  SELECT p.log_id, p.partition
    FROM pgcursus_internal.partition_states p
    JOIN pgcursus_internal.topic_definitions t USING (log_id)
    LEFT JOIN pgcursus_internal.cleaner_states u USING (log_id, partition)
    LEFT JOIN pgcursus_internal.topic_imports i USING (topic_id)
   WHERE u.indexed_offset IS NOT NULL OR u.swept_offset IS NOT NULL OR i.topic_id IS NOT NULL OR p.erasure_count > 0
$$;

-- corrupt_batches (private): finds the corrupt rows in a range of a partition.
--
-- Arguments: _log_id, _partition; _from, _to  the range of base offsets, excluding _to.
-- Returns:   their base offsets.
-- Errors:    none: a row that PostgreSQL cannot read counts as corrupt, and is located by bisection.
-- Tables:    record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.corrupt_batches(_log_id bigint, _partition int, _from bigint, _to bigint)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _middle bigint := (_from + _to) / 2;
BEGIN
  RETURN ARRAY(SELECT b.base_offset
                 FROM record_batches b
                WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _to
                  AND batch_is_consistent(b) IS NOT true
                ORDER BY b.base_offset);
EXCEPTION WHEN data_corrupted THEN
  IF _to - _from = 1 THEN
    RETURN ARRAY[_from];
  END IF;
  RETURN corrupt_batches(_log_id, _partition, _from, _middle) || corrupt_batches(_log_id, _partition, _middle, _to);
END
$$;

-- batch_is_consistent (private): whether a row of record_batches is internally consistent.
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
