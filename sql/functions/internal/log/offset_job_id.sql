-- offset_job_id: returns the ID of a record that publish() did not write. locate_record() inverts it.
--
-- Returns:   a negative number; NULL for an offset that is too large to fit.
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_job_id(_partition int, _offset bigint)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN _offset < 90000000000000 THEN -(_offset * 100000 + _partition) - 1 END
$$;
