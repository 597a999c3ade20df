-- offset_of_max_timestamp: the offset of a partition's first local record with the maximum timestamp (KIP-734).
--
-- Arguments: _log_id, _partition.
-- Returns:   the offset; NULL if the partition is empty.
-- Errors:    none.
-- Tables:    partition_states, record_batches (read).
--
-- Searches backwards, so that peak_timestamp rules out most earlier blocks; see offset_at_timestamp().
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_of_max_timestamp(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _end      bigint := partition_end(_log_id, _partition);
  _earliest bigint;
  _from     bigint;
  _peak     bigint;
  _time     bigint;
  _offset   bigint;
  _latest   bigint;
  _found    bigint;
  _first_max bigint;
BEGIN
  SELECT p.earliest_offset INTO _earliest
    FROM partition_states p
   WHERE p.log_id = _log_id AND p.partition = _partition;
  -- cut_batch() may have moved the first row into a block whose peak does not include it.
  SELECT b.max_timestamp INTO _first_max
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _earliest;
  WHILE _end > _earliest LOOP
    _from := greatest((_end - 1) & ~65535::bigint, _earliest);
    SELECT b.peak_timestamp INTO _peak
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _end
     ORDER BY b.base_offset DESC
     LIMIT 1;
    IF NOT FOUND THEN  -- skip the gap
      _from := (SELECT b.base_offset + 1 FROM record_batches b
                 WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset < _from
                 ORDER BY b.base_offset DESC
                 LIMIT 1);
    ELSIF (_peak >= _latest) IS NOT FALSE OR (_from = _earliest AND _first_max >= _latest) THEN
      SELECT r.unix_ms, b.base_offset + coalesce(b.offset_deltas[r.n], b.timestamp_starts[r.n], r.n - 1) INTO _time, _offset
        FROM record_batches b
       CROSS JOIN LATERAL (
             SELECT e.n::int, record_time(e.unix_ms, append_time(b.appended_at, e.delay)) AS unix_ms
               FROM unnest(coalesce(b.timestamps, ARRAY[NULL::bigint]), b.append_delays)
                    WITH ORDINALITY AS e (unix_ms, delay, n)
              ORDER BY 2 DESC, 1
              LIMIT 1) r
       WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _end
         AND (b.max_timestamp >= _latest) IS NOT FALSE AND b.kind = batch_kind('data') AND b.record_count > 0
       ORDER BY r.unix_ms DESC, 2
       LIMIT 1;
      IF FOUND AND (_time >= _latest) IS NOT FALSE THEN
        _latest := _time;
        _found := _offset;
      END IF;
    END IF;
    _end := _from;
  END LOOP;
  RETURN _found;
END
$$;
