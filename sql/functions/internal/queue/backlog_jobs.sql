-- backlog_jobs: returns the jobs that a queue has not acquired among the offsets in [_from, _end), as logged_jobs() does.
--
-- Tables:    as next_jobs() and logged_jobs().
CREATE OR REPLACE FUNCTION pgcursus_internal.backlog_jobs(_group_id bigint, _log_id bigint, _partition int, _from bigint, _end bigint)
RETURNS TABLE (
  record_offset bigint, id bigint, key bytea, payload bytea, created_at timestamptz, event_type text, metadata text,
  headers jsonb)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _seen record;
BEGIN
  WHILE _from < _end LOOP
    _seen := next_jobs(_group_id, _log_id, _partition, _from, _end, 1000, 16777216);
    EXIT WHEN _seen.next_offset <= _from;  -- an open transaction
    RETURN QUERY SELECT j.* FROM queued_jobs(_group_id, _log_id, _partition, _seen.offsets, false) j WHERE NOT isempty(_seen.offsets);
    _from := _seen.next_offset;
  END LOOP;
END
$$;
