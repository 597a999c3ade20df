-- search_partition: searches one partition, forward or backward, for committed records.
--
-- Arguments: _from, _to  the offset range, excluding _to;
--            _is_back    whether to search backward from _to;
--            _deadline   the time after which the search stops.
-- Returns:   base_offsets, offsets, times  the records, in search order;
--            reached   the offset up to which the search is complete.
-- Tables:    record_batches (read).
--
-- It scans in chunks, and reads no more batches than it needs.
CREATE OR REPLACE FUNCTION pgcursus_internal.search_partition(
  _log_id bigint, _partition int, _from bigint, _to bigint, _is_back boolean, _max_count int, _deadline timestamptz,
  OUT base_offsets bigint[], OUT offsets bigint[], OUT times timestamptz[], OUT reached bigint)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _low   bigint;
  _high  bigint;
  _found record;
BEGIN
  base_offsets := '{}';
  offsets := '{}';
  times := '{}';
  reached := CASE WHEN _is_back THEN _to ELSE _from END;
  WHILE cardinality(offsets) < _max_count AND (CASE WHEN _is_back THEN reached > _from ELSE reached < _to END) LOOP
    -- Find the batches of the next chunk. The first may start below the requested offset.
    IF _is_back THEN
      SELECT min(b.base_offset), max(b.last_offset) INTO _low, _high
        FROM (SELECT r.base_offset, r.last_offset, r.record_count,
                     sum(r.record_count) OVER (ORDER BY r.base_offset DESC) - r.record_count AS before
                FROM (SELECT * FROM record_batches r
                       WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset < reached
                         AND r.last_offset >= _from
                       ORDER BY r.base_offset DESC
                       LIMIT _max_count) r) b
       WHERE b.before < _max_count;
    ELSE
      SELECT min(b.base_offset), max(b.last_offset) INTO _low, _high
        FROM (SELECT r.base_offset, r.last_offset, r.record_count,
                     sum(r.record_count) OVER (ORDER BY r.base_offset) - r.record_count AS before
                FROM (SELECT * FROM record_batches r
                       WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset < _to
                         AND r.base_offset >= coalesce((SELECT f.base_offset
                                                          FROM record_batches f
                                                         WHERE f.log_id = _log_id AND f.partition = _partition
                                                           AND f.base_offset <= reached
                                                         ORDER BY f.base_offset DESC
                                                         LIMIT 1), reached)
                         AND r.last_offset >= reached
                       ORDER BY r.base_offset
                       LIMIT _max_count) r) b
       WHERE b.before < _max_count;
    END IF;
    IF _low IS NULL THEN
      reached := CASE WHEN _is_back THEN _from ELSE _to END;
      EXIT;
    END IF;

    SELECT coalesce(array_agg(f.base_offset), '{}') AS bases, coalesce(array_agg(f."offset"), '{}') AS offsets,
           coalesce(array_agg(f.appended_at), '{}') AS times, count(*) AS count
      INTO _found
      FROM (SELECT r.base_offset, r."offset", r.appended_at
              FROM record_rows r
             WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset BETWEEN _low AND _high
               AND r."offset" >= CASE WHEN _is_back THEN _from ELSE reached END
               AND r."offset" < CASE WHEN _is_back THEN reached ELSE _to END
               AND r.is_committed
             ORDER BY CASE WHEN _is_back THEN -r."offset" ELSE r."offset" END
             LIMIT _max_count - cardinality(offsets)) f;
    base_offsets := base_offsets || _found.bases;
    offsets := offsets || _found.offsets;
    times := times || _found.times;
    reached := CASE WHEN cardinality(offsets) < _max_count
                    THEN CASE WHEN _is_back THEN greatest(least(_low, reached), _from) ELSE least(_high + 1, _to) END
                    WHEN _is_back THEN offsets[_max_count]
                    ELSE offsets[_max_count] + 1 END;
    EXIT WHEN clock_timestamp() >= _deadline;
  END LOOP;
END
$$;
