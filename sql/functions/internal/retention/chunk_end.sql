-- chunk_end: the end of the next chunk of rows that a housekeeping step should process.
--
-- Arguments: _log_id, _partition, _max_records; _from, _to  the range of base offsets, excluding _to.
-- Returns:   the offset after the chunk, which has at least one row and ends at 500 rows, or with the row that reaches
--            _max_records records or 2 MiB; NULL if the range is empty.
-- Errors:    none.
-- Tables:    record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.chunk_end(
  _log_id bigint, _partition int, _from bigint, _to bigint, _max_records int)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (
    SELECT max(c.last_offset) + 1
      FROM (SELECT b.last_offset, b.byte_count, b.record_count,
                   sum(b.byte_count) OVER (ORDER BY b.base_offset) AS bytes,
                   sum(b.record_count) OVER (ORDER BY b.base_offset) AS records
              FROM record_batches b
             WHERE b.log_id = _log_id AND b.partition = _partition
               AND b.base_offset >= _from AND b.base_offset < _to
             ORDER BY b.base_offset
             LIMIT 500) c
     WHERE c.bytes - c.byte_count < 2097152 AND c.records - c.record_count < _max_records);
END
$$;
