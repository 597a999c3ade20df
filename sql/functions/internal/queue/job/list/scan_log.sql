-- scan_log: a step of page_of_jobs() through the jobs that wait in the log.
--
-- Arguments: _partition, _offset  where to start; _count  how many offsets to examine.
-- Returns:   as page_of_jobs() describes. The position is a partition and an offset.
-- Tables:    partition_states, queue_positions (read), and as next_jobs() and queued_jobs().
CREATE OR REPLACE FUNCTION pgcursus_internal.scan_log(_group_id bigint, _log_id bigint, _partition bigint, _offset bigint, _count int)
RETURNS TABLE (job pgcursus.job_details, major bigint, minor bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _bytes bigint := 16777216::bigint;
  _part  record;
  _next  record;
BEGIN
  FOR _part IN
    SELECT p.partition, t.committed_limit,
           greatest(q.next_offset, t.earliest_offset, CASE WHEN p.partition = _partition THEN _offset END) AS from_offset
      FROM partition_states p
     CROSS JOIN LATERAL partition_tail(_log_id, p.partition) t
      LEFT JOIN LATERAL queue_position(_group_id, _log_id, p.partition) q ON true
     WHERE p.log_id = _log_id AND p.partition >= _partition
     ORDER BY p.partition
  LOOP
    _next := next_jobs(_group_id, _log_id, _part.partition, _part.from_offset, least(_part.committed_limit, _part.from_offset + _count),
                       _count, _bytes);
    CONTINUE WHEN _next.next_offset <= _part.from_offset;  -- the end, or an open transaction
    RETURN QUERY
    SELECT ROW(j.id, 'waiting', j.event_type, 0, NULL, NULL, j.created_at, NULL, j.key, j.payload, octet_length(j.payload),
               j.headers, j.metadata, _part.partition, j.record_offset, NULL)::job_details,
           _part.partition::bigint, j.record_offset + 1
      FROM queued_jobs(_group_id, _log_id, _part.partition, _next.offsets, false) j
     WHERE NOT isempty(_next.offsets);
    RETURN QUERY SELECT NULL::job_details, _part.partition::bigint, _next.next_offset;
    _count := _count - (_next.next_offset - _part.from_offset)::int;
    _bytes := _bytes - _next.byte_count;
    EXIT WHEN _next.next_offset < _part.committed_limit OR _count <= 0 OR _bytes <= 0;
  END LOOP;
END
$$;
