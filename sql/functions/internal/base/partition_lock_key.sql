-- partition_lock_key: the key of the advisory lock that serializes appends to a partition.
--
-- Arguments: _log_id, _partition. Log 0 is reserved for the lock that serializes creating and altering topics.
-- Returns:   'pc' in the upper 16 bits, to avoid the keys of applications, then 32 bits of the log and 16 of the
--            partition. Keys therefore sort in lock order, by (log, partition).
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.partition_lock_key(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT 8098316554942283776 | (_log_id << 16) | (_partition & 65535)
$$;
