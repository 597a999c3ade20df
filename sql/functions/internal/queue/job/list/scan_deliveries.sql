-- scan_deliveries: a step of page_of_jobs() through the jobs that have a row in queue_deliveries.
--
-- Arguments: _state  as in the view jobs; NULL: any; _partition, _offset  where to start; _count  how many to examine.
-- Returns:   as page_of_jobs() describes. The position is a partition and an offset.
-- Tables:    partition_states (read), and as current_deliveries() and queued_jobs().
--
-- Like the counts, it reads all of a partition's rows. It reads only the records of the examined jobs.
CREATE OR REPLACE FUNCTION pgcursus_internal.scan_deliveries(
  _group_id bigint, _log_id bigint, _state text, _partition bigint, _offset bigint, _count int)
RETURNS TABLE (job pgcursus.job_details, major bigint, minor bigint)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _part  record;
  _from  int8multirange;
  _found int;
BEGIN
  FOR _part IN
    SELECT p.partition, p.earliest_offset FROM partition_states p WHERE p.log_id = _log_id AND p.partition >= _partition ORDER BY 1
  LOOP
    _from := int8multirange(int8range(CASE WHEN _part.partition = _partition THEN _offset END, NULL));
    RETURN QUERY
    WITH examined AS MATERIALIZED (  -- the rows do not overlap, so their offsets follow in order
      SELECT r.state, r.attempts, r.error, r.until, r.is_redriven, generate_series(lower(u.r), upper(u.r) - 1) AS record_offset
        FROM (SELECT s.*, d.is_redriven, d.offsets
                FROM current_deliveries(_group_id, _log_id, _part.partition) d, delivery_state(d, statement_timestamp()) s
               WHERE d.offsets && _from AND (_state IS NULL OR s.state = _state)
               ORDER BY d.first_offset
               LIMIT _count) r
       CROSS JOIN LATERAL unnest(r.offsets * _from) AS u (r)
       LIMIT _count
    ), stored AS (
      SELECT j.*
        FROM (SELECT e.is_redriven, range_agg(int8range(e.record_offset, e.record_offset + 1)) AS offsets
                FROM examined e
               WHERE e.is_redriven OR e.record_offset >= _part.earliest_offset
               GROUP BY e.is_redriven) o
       CROSS JOIN LATERAL queued_jobs(_group_id, _log_id, _part.partition, o.offsets, o.is_redriven) j
    )
    SELECT CASE WHEN j.record_offset IS NOT NULL
                THEN ROW(j.id, e.state, j.event_type, e.attempts, e.error, e.until, j.created_at, NULL, j.key, j.payload,
                         octet_length(j.payload), j.headers, j.metadata, _part.partition, j.record_offset, NULL)::job_details END,
           _part.partition::bigint, e.record_offset + 1
      FROM examined e
      FULL JOIN stored j ON j.record_offset = e.record_offset  -- FULL rules out a nested loop
     ORDER BY e.record_offset;
    GET DIAGNOSTICS _found = ROW_COUNT;
    _count := _count - _found;
    EXIT WHEN _count <= 0;
  END LOOP;
END
$$;
