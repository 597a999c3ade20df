-- acknowledge_records: applies a worker's acknowledgements in one partition.
--
-- Arguments: _firsts, _lasts, _outcomes  offset ranges, each with accept, reject (dead-letter), release, extend or skip
--              (a gap);
--            _lease_ms  the new lease for extend, counted from now.
-- Returns:   false, with nothing changed, if the worker no longer holds one of the records.
-- Errors:    as dead_letter_records().
-- Tables:    queue_deliveries (written).
--
-- The caller holds the group's lock in shared mode, which prevents an offset reset. An expired lease stays valid until
-- another worker polls the partition, so slightly late work is not wasted.
CREATE OR REPLACE FUNCTION pgcursus_internal.acknowledge_records(
  _group_id bigint, _log_id bigint, _partition int, _holder text, _firsts bigint[], _lasts bigint[], _outcomes text[],
  _lease_ms bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
  _request record;
  _had     record;
  _all     int8multirange;
  _missing int8multirange;
  _rows    queue_deliveries[];
  _row     queue_deliveries;
  _rest    int8multirange;
  _parked  int8multirange := int8multirange();  -- rejected, but waiting for the dead-letter topic
BEGIN
  SELECT coalesce(range_agg(s.r) FILTER (WHERE s.outcome <> 'skip'), '{}') AS held,
         coalesce(range_agg(s.r) FILTER (WHERE s.outcome IN ('accept', 'skip', 'reject')), '{}') AS done,
         coalesce(range_agg(s.r) FILTER (WHERE s.outcome = 'reject'), '{}') AS rejected,
         coalesce(range_agg(s.r) FILTER (WHERE s.outcome = 'release'), '{}') AS released,
         coalesce(range_agg(s.r) FILTER (WHERE s.outcome = 'extend'), '{}') AS extended
    INTO _request
    FROM (SELECT int8range(u.first, u.last, '[]') AS r, u.outcome
            FROM unnest(_firsts, _lasts, _outcomes) AS u (first, last, outcome)) s;
  _all := _request.held + _request.done;
  LOOP
    _rows := ARRAY(
      SELECT d
        FROM queue_deliveries d
       WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
         AND d.holder = _holder AND d.first_offset < upper(_all) AND d.offsets && _all
         AND d.first_offset >= coalesce((SELECT f.first_offset
                                           FROM queue_deliveries f
                                          WHERE f.log_id = _log_id AND f.partition = _partition
                                            AND f.group_id = _group_id AND f.first_offset <= lower(_all)
                                          ORDER BY f.first_offset DESC
                                          LIMIT 1), 0)
       ORDER BY d.first_offset
         FOR UPDATE);
    SELECT coalesce(range_agg(o.r), '{}') AS held,
           coalesce(range_agg(o.r) FILTER (WHERE d.leased_until IS NOT NULL), '{}') AS leased
      INTO _had
      FROM unnest(_rows) d
     CROSS JOIN unnest(d.offsets) AS o (r);
    _missing := _request.held - _had.held;
    EXIT WHEN isempty(_missing) AND _request.extended <@ _had.leased;
    -- Retry if a concurrent acknowledgement by the same worker split a row while this one waited for its lock.
    IF isempty(_missing)
       OR NOT EXISTS (SELECT
                        FROM queue_deliveries d
                       WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
                         AND d.holder = _holder AND d.offsets && _missing) THEN
      RETURN false;
    END IF;
  END LOOP;

  IF NOT isempty(_request.rejected) AND NOT can_dead_letter(_log_id) THEN
    _parked := _request.rejected;
  END IF;
  FOREACH _row IN ARRAY _rows LOOP
    IF _row.offsets && (_request.rejected - _parked) THEN
      PERFORM dead_letter_records(_log_id, _partition, _row.offsets * _request.rejected, _row.delivery_count);
    END IF;
    _rest := _row.offsets - _request.done;
    IF NOT isempty(_rest) AND NOT _rest && (_request.released + _request.extended) AND NOT _row.offsets && _parked THEN
      UPDATE queue_deliveries d SET offsets = _rest
       WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
         AND d.first_offset = _row.first_offset;
      CONTINUE;
    END IF;
    DELETE FROM queue_deliveries d
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
       AND d.first_offset = _row.first_offset;
    -- Adjacent ranges with the same outcome share a row, and rows never interleave.
    INSERT INTO queue_deliveries (
      log_id, partition, group_id, first_offset, delivery_count, leased_until, holder, offsets)
    SELECT _log_id, _partition, _group_id, min(lower(n.r)),
           CASE n.outcome WHEN 'park' THEN max_deliveries() ELSE _row.delivery_count END,
           CASE n.outcome WHEN 'keep' THEN _row.leased_until
                          WHEN 'extend' THEN greatest(_row.leased_until,
                                                      clock_timestamp() + _lease_ms * interval '1 millisecond')
           END,
           CASE WHEN n.outcome NOT IN ('release', 'park') THEN _holder END, range_agg(n.r)
      FROM (SELECT p.r, p.outcome,
                   row_number() OVER (ORDER BY p.r) - row_number() OVER (PARTITION BY p.outcome ORDER BY p.r) AS run
              FROM (SELECT unnest(_rest * _request.released) AS r, 'release' AS outcome
                     UNION ALL
                    SELECT unnest(_row.offsets * _parked), 'park'
                     UNION ALL
                    SELECT unnest(_rest * _request.extended - _request.released), 'extend'
                     UNION ALL
                    SELECT unnest(_rest - _request.released - _request.extended), 'keep') p) n
     GROUP BY n.outcome, n.run;
  END LOOP;
  RETURN true;
END
$$;
