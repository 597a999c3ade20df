-- remote_blocks_at_timestamp: the offloaded blocks in which a broker has to search for a timestamp.
--
-- Arguments: _log_id, _partition; _unix_ms  only records with at least this timestamp match; NULL: all;
--            _wants_greatest  search for the greatest timestamp, instead of the first match.
-- Returns:   at most two blocks, each with its block_location(): the one that begins below the log start offset, whose
--            matches may have been deleted, and the best of the others.
-- Errors:    none.
-- Tables:    partition_states, remote_objects (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_blocks_at_timestamp(
  _log_id bigint, _partition int, _unix_ms numeric, _wants_greatest boolean)
RETURNS TABLE (base_offset bigint, location bytea)
LANGUAGE plpgsql STABLE ROWS 2
AS $$
#print_strict_params off
DECLARE
  _ms    bigint := ceil(greatest(least(coalesce(_unix_ms, '-infinity'), 9223372036854775807), -9223372036854775808))::bigint;
  _start bigint;
  _end   bigint;
  _peak  bigint;
  _first record;
BEGIN
  SELECT p.remote_start_offset, p.earliest_offset INTO _start, _end
    FROM partition_states p
   WHERE p.log_id = _log_id AND p.partition = _partition;
  IF _start IS NULL THEN
    RETURN;
  END IF;
  IF _wants_greatest THEN
    SELECT o.peak_timestamp INTO _peak
      FROM remote_objects o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored' AND o.end_offset = _end;
  END IF;
  -- No earlier object has such a timestamp. This one has it, unless it came from a record that has been deleted.
  SELECT o.base_offset, o.end_offset, o.max_timestamp INTO _first
    FROM remote_objects o
   WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored' AND o.peak_timestamp >= greatest(_ms, _peak)
   ORDER BY o.peak_timestamp, o.end_offset
   LIMIT 1;
  IF _first.max_timestamp = _peak AND _first.base_offset >= _start THEN
    _ms := _peak;
    _wants_greatest := false;
  END IF;
  RETURN QUERY
  WITH objects AS NOT MATERIALIZED (
    SELECT o.key, o.base_offset, o.end_offset, o.max_timestamp, o.blocks
      FROM remote_objects o
     WHERE o.log_id = _log_id AND o.partition = _partition AND o.state = 'stored'
       AND o.end_offset >= _first.end_offset AND o.end_offset <= _end
  ), candidates AS (
    (SELECT o.key, o.blocks FROM objects o ORDER BY o.end_offset LIMIT 1)
    UNION ALL
    (SELECT o.key, o.blocks FROM objects o
      WHERE NOT _wants_greatest AND o.base_offset >= _start AND o.max_timestamp >= _ms
      ORDER BY o.end_offset LIMIT 1)
    UNION ALL
    (SELECT o.key, o.blocks FROM objects o
      WHERE _wants_greatest AND o.base_offset >= _start AND o.max_timestamp >= _ms
      ORDER BY o.max_timestamp DESC, o.end_offset LIMIT 1))
  SELECT DISTINCT ON (b.base_offset >= _start) b.base_offset, block_location(c.key, b)
    FROM candidates c, unnest(c.blocks) b
   WHERE b.end_offset > _start AND b.max_timestamp >= _ms
   ORDER BY b.base_offset >= _start, CASE WHEN _wants_greatest THEN b.max_timestamp END DESC, b.base_offset;
END
$$;
