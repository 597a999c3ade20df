-- batches_between: returns the stored rows of a partition that may have offsets in [_from, _end), in order.
--
-- Arguments: _max_rows  NULL: no limit.
-- Returns:   the first row may end before _from.
-- Tables:    newest_batches, record_batches (read).
--
-- A query on record_batches opens every storage table, so the newest one is tried first. If it has a row that starts at or
-- before _from, it has all later ones too.
CREATE OR REPLACE FUNCTION pgcursus_internal.batches_between(_log_id bigint, _partition int, _from bigint, _end bigint, _max_rows bigint)
RETURNS SETOF pgcursus_internal.record_batches
LANGUAGE plpgsql STABLE ROWS 10
AS $$
BEGIN
  RETURN QUERY
  SELECT b.*
    FROM newest_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset < _end
     AND b.base_offset >= (SELECT f.base_offset
                             FROM newest_batches f
                            WHERE f.log_id = _log_id AND f.partition = _partition AND f.base_offset <= _from
                            ORDER BY f.base_offset DESC
                            LIMIT 1)
   ORDER BY b.base_offset
   LIMIT _max_rows;
  IF NOT FOUND THEN
    RETURN QUERY
    SELECT b.*
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset < _end
       AND b.base_offset >= (SELECT coalesce(batch_start(_log_id, _partition, _from), _from))
     ORDER BY b.base_offset
     LIMIT _max_rows;
  END IF;
END
$$;
