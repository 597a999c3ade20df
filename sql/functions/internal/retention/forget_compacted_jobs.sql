-- forget_compacted_jobs: deletes the IDs and outcomes of the records that compaction has removed in [_from, _end).
--
-- Arguments: _from, _end  boundaries of rows of record_batches.
-- Tables:    record_batches (read), and as forget_job_states().
CREATE OR REPLACE FUNCTION pgcursus_internal.forget_compacted_jobs(_log_id bigint, _partition int, _from bigint, _end bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF EXISTS (SELECT FROM record_ids i
              WHERE i.log_id = _log_id AND i.partition = _partition AND i.base_offset >= _from AND i.base_offset < _end)
     OR EXISTS (SELECT FROM job_outcomes o
                 WHERE o.log_id = _log_id AND o.partition = _partition AND o.record_offset >= _from AND o.record_offset < _end) THEN
    PERFORM forget_job_states(
              _log_id, _partition, _from, _end,
              int8multirange(int8range(_end, NULL)) + coalesce(range_agg(CASE
                WHEN d.delta IS NULL THEN int8range(b.base_offset, b.base_offset + b.record_count)
                ELSE int8range(b.base_offset + d.delta, b.base_offset + d.delta + 1) END), '{}'))
       FROM record_batches b
       LEFT JOIN LATERAL unnest(b.offset_deltas) AS d (delta) ON true
      WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _end;
  END IF;
END
$$;
