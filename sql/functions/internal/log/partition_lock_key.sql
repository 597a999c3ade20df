-- partition_lock_key: the advisory lock of whoever appends to a partition.
--
-- Arguments: _log_id, _partition; log 0, which is nobody's, stands for creating and patching topics.
-- Returns:   'pc' in the upper 16 bits, so that it is no number that an application in the same database
--            would choose; then 32 bits of the log and 16 of the partition, so that their order is that of
--            (log, partition), in which several are taken.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.partition_lock_key(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT 8098316554942283776 | (_log_id << 16) | (_partition & 65535)
$$;
