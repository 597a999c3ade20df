-- offset_at_timestamp: the first record of a partition whose timestamp is not below a given one.
--
-- Arguments: _log_id, _partition; _unix_ms  may have a fraction, or be infinite.
-- Returns:   its offset; NULL when there is none, or no such partition. A record's timestamp is the one that Kafka
--            consumers get: its own, whatever the value, else when it was appended. Transaction markers do not count.
-- Errors:    none.
-- Tables:    partition_states, record_batches (read).
--
-- Times of records need not rise with their offsets, so halving would not find the place. But the last row of
-- each 65536 offsets knows the greatest time among them (peak_timestamp), and one look at the index passes over
-- them all. Rows from before 0020 do not know it: they are looked into.
CREATE OR REPLACE FUNCTION pgcursus.offset_at_timestamp(_log_id bigint, _partition int, _unix_ms numeric)
RETURNS bigint
LANGUAGE plpgsql STABLE STRICT
SET search_path = pgcursus, pg_catalog, pg_temp
-- However small the planner believes the table to be.
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
  _ms    bigint := ceil(greatest(least(_unix_ms, 9223372036854775807), -9223372036854775807))::bigint;
  _end   bigint := partition_end(_log_id, _partition);
  _from  bigint;
  _next  bigint;
  _peak  bigint;
  _found bigint;
BEGIN
  SELECT p.earliest_offset INTO _from
    FROM partition_states p
   WHERE p.log_id = _log_id AND p.partition = _partition;
  WHILE _from < _end LOOP
    _next := (_from | 65535) + 1;
    SELECT b.peak_timestamp INTO _peak
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition
       AND b.base_offset >= _from AND b.base_offset < _next
     ORDER BY b.base_offset DESC
     LIMIT 1;
    -- What was appended within a millisecond may be later than the millisecond says, hence one less.
    IF FOUND AND (_peak >= _ms - 1) IS NOT FALSE THEN
      SELECT b.base_offset + coalesce(b.offset_deltas[r.n], r.n - 1) INTO _found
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
         AND (b.max_timestamp >= _ms - 1) IS NOT FALSE AND b.kind = 0 AND b.record_count > 0
       ORDER BY b.base_offset
       LIMIT 1;
      IF FOUND THEN
        RETURN _found;
      END IF;
    END IF;
    _from := _next;
  END LOOP;
  RETURN NULL;
END
$$;
