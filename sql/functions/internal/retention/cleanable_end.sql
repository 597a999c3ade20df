-- cleanable_end: the offset below which a partition's records are final, so that they may be removed or uploaded.
--
-- Arguments: _log_id, _partition.
-- Returns:   the last stable offset, which is at most the high watermark.
-- Errors:    none.
-- Tables:    as first_unstable_offset() and partition_tail().
CREATE OR REPLACE FUNCTION pgcursus_internal.cleanable_end(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN least((SELECT x.first_offset FROM first_unstable_offset(_log_id, _partition) x),
               (SELECT t.committed_limit FROM partition_tail(_log_id, _partition) t));
END
$$;
