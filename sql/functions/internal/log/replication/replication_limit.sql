-- replication_limit: the offset at which consumers stop because the synchronous standbys may lack what follows.
--
-- Arguments: _log_id, _partition; _read_committed  the consumer's isolation level.
-- Returns:   the offset, which may be beyond the end; NULL: no limit.
-- Errors:    none.
-- Tables:    high_watermarks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.replication_limit(_log_id bigint, _partition int, _read_committed boolean)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT least(w.high_watermark, CASE WHEN _read_committed THEN w.stable_offset END)
            FROM pgcursus_internal.latest_watermark(_log_id, _partition) w);
END
$$;
