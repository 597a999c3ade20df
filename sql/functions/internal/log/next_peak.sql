-- next_peak: the peak_timestamp that the row after a given row of record_batches starts from.
--
-- Arguments: _base_offset, _last_offset, _peak_timestamp  the columns of the given row.
-- Returns:   the peak; NULL if the next row starts a new block of 65536 offsets. A row without a peak may contain any
--            timestamp, so it yields the maximum bigint.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_peak(_base_offset bigint, _last_offset bigint, _peak_timestamp bigint)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _base_offset >> 16 = (_last_offset + 1) >> 16 THEN coalesce(_peak_timestamp, 9223372036854775807) END
$$;
