-- high_watermark: the offset up to which consumers read a partition. It is the log end offset unless a synchronous
-- standby may lack the last records.
--
-- Arguments: _log_id, _partition.
-- Returns:   the offset; NULL when the partition does not exist.
-- Errors:    none.
-- Tables:    as partition_tail().
CREATE OR REPLACE FUNCTION pgcursus_internal.high_watermark(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (SELECT t.high_watermark FROM partition_tail(_log_id, _partition) t);
END
$$;
