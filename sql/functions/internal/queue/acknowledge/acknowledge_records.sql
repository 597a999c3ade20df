-- acknowledge_records: applies a worker's acknowledgements in one partition.
--
-- Arguments: _firsts, _lasts, _outcomes  offset ranges, each with accept, reject (dead-letter), extend, isolate,
--              end_isolation, skip (a gap), or one of the outcomes that return records, as in split_delivery();
--            _duration_ms  the new lease for extend, counted from now, or the delay for retry and postpone;
--            _error  the worker's error text, or NULL; _max_attempts  replaces the queue's for retry, unless it is NULL.
-- Returns:   false, with nothing changed, if the worker no longer holds one of the records.
-- Errors:    as dead_letter_records().
-- Tables:    queue_deliveries (written).
--
-- The caller holds the group's lock in shared mode, which prevents an offset reset. An expired lease stays valid until
-- another worker polls the partition, so slightly late work is not wasted.
CREATE OR REPLACE FUNCTION pgcursus_internal.acknowledge_records(
  _group_id bigint, _log_id bigint, _partition int, _holder text, _firsts bigint[], _lasts bigint[], _outcomes text[],
  _duration_ms bigint, _error text, _max_attempts int DEFAULT NULL)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _request record;
  _had     record;
  _all     int8multirange;
  _missing int8multirange;
  _rows    queue_deliveries[];
  _row     queue_deliveries;
  _rest    int8multirange;
BEGIN
  SELECT coalesce(range_agg(s.r) FILTER (WHERE s.outcome <> 'skip'), '{}') AS held,
         coalesce(range_agg(s.r) FILTER (WHERE s.outcome IN ('accept', 'skip')), '{}') AS done,
         coalesce(range_agg(s.r) FILTER (WHERE s.outcome IN ('extend', 'isolate', 'end_isolation')), '{}') AS leased
    INTO _request
    FROM (SELECT int8range(u.first, u.last, '[]') AS r, u.outcome
            FROM unnest(_firsts, _lasts, _outcomes) AS u (first, last, outcome)) s;
  _all := _request.held + _request.done;
  LOOP
    _rows := ARRAY(  -- by range, because the jobs of an ordered queue can be far apart
      SELECT DISTINCT ON (l.first_offset) l.delivery
        FROM unnest(_all) AS u (r)
       CROSS JOIN LATERAL (
          SELECT d.first_offset, d AS delivery
            FROM queue_deliveries d
           WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
             AND d.holder = _holder AND d.first_offset < upper(u.r) AND d.offsets && u.r
             AND d.first_offset >= coalesce((SELECT f.first_offset FROM delivery_before(_group_id, _log_id, _partition, lower(u.r)) f),
                                            lower(u.r))
           ORDER BY d.first_offset
             FOR UPDATE) l
       ORDER BY l.first_offset);
    SELECT coalesce(range_agg(o.r), '{}') AS held,
           coalesce(range_agg(o.r) FILTER (WHERE d.leased_until IS NOT NULL), '{}') AS leased
      INTO _had
      FROM unnest(_rows) d
     CROSS JOIN unnest(d.offsets) AS o (r);
    _missing := _request.held - _had.held;
    EXIT WHEN isempty(_missing) AND _request.leased <@ _had.leased;
    -- Retry if a concurrent acknowledgement by the same worker split a row while this one waited for its lock.
    IF isempty(_missing)
       OR NOT EXISTS (SELECT FROM delivery_at(_group_id, _log_id, _partition, lower(range_merge(_missing))) d WHERE d.holder = _holder) THEN
      RETURN false;
    END IF;
  END LOOP;

  FOREACH _row IN ARRAY _rows LOOP
    _rest := _row.offsets - _request.done;
    IF _row.is_redriven THEN
      PERFORM forget_redriven_records(_row, _row.offsets - _rest);
    END IF;
    IF NOT isempty(_rest) AND NOT _rest && _request.held THEN
      UPDATE queue_deliveries d SET offsets = _rest
       WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
         AND d.first_offset = _row.first_offset;
      CONTINUE;
    END IF;
    PERFORM remove_delivery(_row);
    CONTINUE WHEN isempty(_rest);
    PERFORM split_delivery(_row, _rest, _firsts, _lasts, _outcomes, _duration_ms, _error, _max_attempts);
  END LOOP;
  RETURN true;
END
$$;
