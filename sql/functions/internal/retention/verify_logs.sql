-- verify_logs: one step of checking the stored records for corruption.
--
-- Arguments: _topic, _only  the topic and the partition to check; NULL: all;
--            _log_id, _partition, _offset  where the previous step stopped; initially 0.
-- Returns:   one row per chunk checked; none when finished:
--            next_offset  where to continue; NULL: the partition is finished, and so is the topic if is_last;
--            batch_count, byte_count  the amount read;
--            broken_offsets, broken_bytes  the rows that are inconsistent or follow a gap.
-- Errors:    none.
-- Tables:    topic_definitions, partition_states, cleaner_states, record_batches (read).
--
-- Gaps are allowed in compacted partitions. The rows and the log start offset are read in one snapshot.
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
    SELECT t.log_id, t.name, p.partition, p.earliest_offset, u.indexed_offset IS NOT NULL AS has_gaps,
           p.partition = coalesce(_only, t.partition_count - 1) AS is_last
      FROM topic_definitions t
      JOIN partition_states p USING (log_id)
      LEFT JOIN cleaner_states u USING (log_id, partition)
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
