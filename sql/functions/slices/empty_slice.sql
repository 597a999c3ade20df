-- empty_slice: empties a released slice, unless somebody may still need it.
--
-- Arguments: _slice  its row of batch_slices, in state released.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    batch_slices (written), the slice (emptied).
--
-- TRUNCATE waits for whoever is reading, and new readers wait behind it: up to the lock_timeout of
-- recycle_slices(). Then it is tried again later; a pg_dump may hold its locks for hours.
CREATE OR REPLACE FUNCTION pgcursus.empty_slice(_slice pgcursus.batch_slices)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _slice.witnesses && snapshot_holders() THEN
    PERFORM put_off_slice(_slice, interval '1 second');
    RETURN;
  END IF;
  EXECUTE format('TRUNCATE ONLY record_batches_%s', _slice.slice);
  DELETE FROM batch_slices s WHERE s.slice = _slice.slice;
  INSERT INTO batch_slices (slice) VALUES (_slice.slice);
EXCEPTION WHEN lock_not_available THEN
  PERFORM put_off_slice(_slice, interval '5 seconds');
END
$$;
