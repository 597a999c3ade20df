-- next_jobs: as visible_offsets(), without the jobs that the queue has cancelled. Every new job comes from here.
--
-- Tables:    job_outcomes (read), and as visible_offsets().
CREATE OR REPLACE FUNCTION pgcursus_internal.next_jobs(
  _group_id bigint, _log_id bigint, _partition int, _from bigint, _end bigint, _max_count bigint, _max_bytes bigint,
  _uncommitted boolean DEFAULT false, OUT offsets int8multirange, OUT next_offset bigint, OUT byte_count bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _stop bigint;  -- the next cancelled job, or _end
  _seen record;
BEGIN
  offsets := '{}';
  next_offset := _from;
  byte_count := 0;
  WHILE next_offset < _end AND _max_count > 0 AND byte_count < _max_bytes LOOP
    _stop := coalesce((SELECT o.record_offset
                         FROM job_outcomes o
                        WHERE o.log_id = _log_id AND o.partition = _partition AND o.record_offset >= next_offset
                          AND o.record_offset < _end AND o.group_id = _group_id AND o.outcome = 'cancelled'
                        ORDER BY o.record_offset
                        LIMIT 1), _end);
    IF next_offset < _stop THEN
      _seen := visible_offsets(_log_id, _partition, next_offset, _stop, _max_count, _max_bytes - byte_count, _uncommitted);
      offsets := offsets + _seen.offsets;
      next_offset := _seen.next_offset;
      byte_count := byte_count + _seen.byte_count;
      EXIT WHEN _stop = _end OR next_offset < _stop;
      _max_count := _max_count - count_offsets(_seen.offsets);
    END IF;
    next_offset := _stop + 1;
  END LOOP;
END
$$;
