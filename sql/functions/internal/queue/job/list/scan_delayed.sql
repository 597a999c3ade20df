-- scan_delayed: a step of page_of_jobs() through the delayed jobs, in the order in which they are due.
--
-- Arguments: _state  waiting: those that are due; scheduled: the others; NULL: all;
--            _due_us, _after  the due time in Unix microseconds and the ID of the last one that was examined;
--            _count, _max_bytes  as in scan_outbox().
-- Returns:   as page_of_jobs() describes. The position is such a time and ID.
-- Tables:    delayed_records, job_outcomes (read), and as unappended_jobs().
--
-- Any number of records can have one due time, and the topic's index does not order those. A step therefore takes either the
-- rest of one due time, from the index of all topics, or whole due times from the topic's index.
CREATE OR REPLACE FUNCTION pgcursus_internal.scan_delayed(
  _group_id bigint, _log_id bigint, _state text, _due_us bigint, _after bigint, _count int, _max_bytes int)
RETURNS TABLE (job pgcursus.job_details, major bigint, minor bigint)
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _floor  CONSTANT timestamptz := CASE _state WHEN 'scheduled' THEN statement_timestamp() + interval '1 microsecond'
                                              ELSE earliest_due_time() END;
  _until  CONSTANT timestamptz := CASE _state WHEN 'waiting' THEN statement_timestamp() ELSE 'infinity' END;
  _due_at timestamptz := timestamptz 'epoch' + _due_us / 1000000 * interval '1 second' + _due_us % 1000000 * interval '1 microsecond';
  _ids    bigint[];
  _times  timestamptz[];
BEGIN
  IF _due_at BETWEEN _floor AND _until
     AND EXISTS (SELECT FROM delayed_records d WHERE d.log_id = _log_id AND d.partition >= 0 AND d.deliver_at = _due_at) THEN
    _ids := ARRAY(SELECT d.id
                    FROM delayed_records d
                   WHERE (d.deliver_at, d.id) > (_due_at, _after) AND d.deliver_at <= _due_at AND d.byte_count >= 0  -- selects the index
                   ORDER BY d.deliver_at, d.id
                   LIMIT _count);
    _after := _ids[cardinality(_ids)];
  END IF;
  IF coalesce(_ids, '{}') = '{}' THEN
    SELECT array_agg(r.id), array_agg(r.deliver_at), max(r.deliver_at), max(r.id)
      INTO _ids, _times, _due_at, _after
      FROM (SELECT d.id, d.deliver_at
              FROM delayed_records d
             WHERE d.log_id = _log_id AND d.partition >= 0  -- selects the index
               AND d.deliver_at BETWEEN greatest(_due_at + interval '1 microsecond', _floor) AND _until
             ORDER BY d.deliver_at
             LIMIT _count) r;
    IF _ids IS NULL THEN
      RETURN;
    ELSIF cardinality(_ids) = _count THEN  -- the last due time may have more records
      _ids := _ids[:array_position(_times, _due_at) - 1];
      _after := 0::bigint;
    END IF;
  END IF;
  RETURN QUERY
  SELECT u.job, (extract(epoch FROM u.deliver_at) * 1000000)::bigint, u.row_id
    FROM unappended_jobs(_log_id, _ids, _max_bytes) u
   WHERE NOT EXISTS (SELECT FROM job_outcomes o
                      WHERE o.log_id = _log_id AND o.job_id = (u.job).id AND o.group_id = _group_id
                     OFFSET 0)  -- one lookup for each job
   ORDER BY u.deliver_at, u.row_id;
  RETURN QUERY SELECT NULL::job_details, (extract(epoch FROM _due_at) * 1000000)::bigint, _after;
END
$$;
