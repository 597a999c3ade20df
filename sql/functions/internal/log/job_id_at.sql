-- job_id_at: returns the ID of the record at an offset: the result of publish(), or else offset_job_id().
--
-- Returns:   one row.
-- Tables:    record_ids (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.job_id_at(_log_id bigint, _partition int, _offset bigint)
RETURNS TABLE (id bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT coalesce((SELECT i.ids[_offset - i.base_offset + 1]
                     FROM pgcursus_internal.record_ids i
                    WHERE i.log_id = _log_id AND i.partition = _partition AND i.base_offset BETWEEN _offset - 255 AND _offset
                    ORDER BY i.base_offset DESC
                    LIMIT 1),
                  pgcursus_internal.offset_job_id(_partition, _offset))
$$;
