-- fail_below_log_start: rejects an append whose records could never be read.
--
-- Arguments: _log_id, _partition; _offset  where the append would write; _earliest  the log start offset.
-- Returns:   does not return.
-- Errors:    data_corrupted.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_below_log_start(
  _log_id bigint, _partition int, _offset bigint, _earliest bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'data_corrupted',
    MESSAGE = format('cannot append to partition %s of topic "%s": end offset %s is below log start offset %s',
                     _partition, (SELECT t.name FROM topic_definitions t WHERE t.log_id = _log_id), _offset, _earliest),
    HINT = 'The partition''s row in pgcursus_internal.partition_states is inconsistent. Raise its end_offset to its earliest_offset.';
END
$$;
