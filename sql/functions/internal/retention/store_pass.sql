-- store_pass: saves the position of a housekeeping pass over the partitions.
--
-- Arguments: _pass  the updated row of housekeeping_progress; _more  false: restart from the first partition.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    housekeeping_progress (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_pass(_pass pgcursus_internal.housekeeping_progress, _more boolean)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF _more IS NOT TRUE THEN
    _pass.due_at := '-infinity'::timestamptz;
    _pass.log_id := 0;
    _pass.partition := 0;
  END IF;
  UPDATE housekeeping_progress p
     SET (due_at, log_id, partition) = (_pass.due_at, _pass.log_id, _pass.partition)
   WHERE p.task = _pass.task AND p IS DISTINCT FROM _pass;
END
$$;
