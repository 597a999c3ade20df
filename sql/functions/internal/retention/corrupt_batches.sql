-- corrupt_batches: finds the corrupt rows in a range of a partition.
--
-- Arguments: _log_id, _partition; _from, _to  the range of base offsets, excluding _to.
-- Returns:   their base offsets.
-- Errors:    none: a row that PostgreSQL cannot read counts as corrupt, and is located by bisection.
-- Tables:    record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.corrupt_batches(_log_id bigint, _partition int, _from bigint, _to bigint)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _middle bigint := (_from + _to) / 2;
BEGIN
  RETURN ARRAY(SELECT b.base_offset
                 FROM record_batches b
                WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset >= _from AND b.base_offset < _to
                  AND batch_is_consistent(b) IS NOT true
                ORDER BY b.base_offset);
EXCEPTION WHEN data_corrupted THEN
  IF _to - _from = 1 THEN
    RETURN ARRAY[_from];
  END IF;
  RETURN corrupt_batches(_log_id, _partition, _from, _middle) || corrupt_batches(_log_id, _partition, _middle, _to);
END
$$;
