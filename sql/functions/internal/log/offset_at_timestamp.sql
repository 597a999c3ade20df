-- offset_at_timestamp: the offset of a partition's first local record with a timestamp at or after the given one.
--
-- Arguments: _log_id, _partition; _unix_ms  may have a fraction, or be infinite.
-- Returns:   the offset; NULL if there is no such record or partition. A record without a timestamp has its append
--            time. Transaction markers are ignored.
-- Errors:    none.
-- Tables:    partition_states, record_batches (read).
--
-- Timestamps are not ordered by offset, so a binary search is impossible. Instead, the last row of each block of 65536
-- offsets stores the block's maximum (peak_timestamp), and one index lookup skips the block. A block without that value
-- is scanned.
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_at_timestamp(_log_id bigint, _partition int, _unix_ms numeric)
RETURNS bigint
LANGUAGE plpgsql STABLE STRICT
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _ms    bigint := ceil(greatest(least(_unix_ms, 9223372036854775807), -9223372036854775807))::bigint;
  _end   bigint := partition_end(_log_id, _partition);
  _from  bigint;
  _next  bigint;
  _peak  bigint;
  _found bigint;
  _first_max bigint;
BEGIN
  SELECT p.earliest_offset INTO _from
    FROM partition_states p
   WHERE p.log_id = _log_id AND p.partition = _partition;
  -- cut_batch() may have moved the first row into a block whose peak does not include it.
  SELECT b.max_timestamp INTO _first_max
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset = _from;
  WHILE _from < _end LOOP
    _next := (_from | 65535) + 1;
    SELECT b.peak_timestamp INTO _peak
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition
       AND b.base_offset >= _from AND b.base_offset < _next
     ORDER BY b.base_offset DESC
     LIMIT 1;
    IF NOT FOUND THEN  -- an import or compaction may have left a gap of any length
      _next := (SELECT b.base_offset FROM record_batches b
                 WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _next
                 ORDER BY b.base_offset
                 LIMIT 1);
    -- Stored maxima are rounded down to the millisecond, hence the - 1.
    ELSIF (_peak >= _ms - 1) IS NOT FALSE OR _first_max >= _ms - 1 THEN
      SELECT b.base_offset + coalesce(b.offset_deltas[r.n], b.timestamp_starts[r.n], r.n - 1) INTO _found
        FROM record_batches b
       CROSS JOIN LATERAL (
             SELECT e.n::int
               FROM unnest(coalesce(b.timestamps, ARRAY[NULL::bigint]), b.append_delays)
                    WITH ORDINALITY AS e (unix_ms, delay, n)
              WHERE coalesce(e.unix_ms, extract(epoch FROM append_time(b.appended_at, e.delay)) * 1000) >= _unix_ms
              ORDER BY e.n
              LIMIT 1) r
       WHERE b.log_id = _log_id AND b.partition = _partition
         AND b.base_offset >= _from AND b.base_offset < _next
         AND (b.max_timestamp >= _ms - 1) IS NOT FALSE AND b.kind = batch_kind('data') AND b.record_count > 0
       ORDER BY b.base_offset
       LIMIT 1;
      IF FOUND THEN
        RETURN _found;
      END IF;
    END IF;
    _from := _next;
    _first_max := NULL;
  END LOOP;
  RETURN NULL;
END
$$;
