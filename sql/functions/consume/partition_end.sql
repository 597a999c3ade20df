-- partition_end: the next offset that a partition will give out.
--
-- Arguments: _log_id, _partition.
-- Returns:   the offset; NULL when there is no such partition.
-- Errors:    none.
-- Tables:    as partition_tail() and older_tail().
CREATE OR REPLACE FUNCTION pgcursus.partition_end(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE
-- Its plan is kept, however small the tables were.
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
  RETURN coalesce((SELECT t.end_offset FROM pgcursus.partition_tail(_log_id, _partition) t),
                  (pgcursus.older_tail(_log_id, _partition)).end_offset);
END
$$;
