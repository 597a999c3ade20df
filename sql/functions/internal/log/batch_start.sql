-- batch_start: returns the base offset of the last row that starts at or before _offset; NULL if there is none.
--
-- Tables:    newest_batches, record_batches (read).
--
-- A query on record_batches opens every storage table, so the newest one is tried first. Call it in a subquery of its
-- own: as a plain index condition, it would be evaluated once per storage table.
CREATE OR REPLACE FUNCTION pgcursus_internal.batch_start(_log_id bigint, _partition int, _offset bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _start bigint;
BEGIN
  SELECT b.base_offset INTO _start
    FROM newest_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset <= _offset
   ORDER BY b.base_offset DESC
   LIMIT 1;
  IF NOT FOUND THEN
    SELECT b.base_offset INTO _start
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset <= _offset
     ORDER BY b.base_offset DESC
     LIMIT 1;
  END IF;
  RETURN _start;
END
$$;
