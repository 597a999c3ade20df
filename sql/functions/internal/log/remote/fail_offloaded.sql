-- fail_offloaded: raises the error for an SQL function that needs a record in remote storage.
--
-- Arguments: _log_id, _partition; _offset  the record; _advice  a sentence that says how to avoid the error.
-- Errors:    feature_not_supported.
-- Tables:    partition_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_offloaded(_log_id bigint, _partition int, _offset bigint, _advice text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'feature_not_supported',
    MESSAGE = format('offset %s of partition %s of topic "%s" is only in remote storage (local start offset %s)',
                     _offset, _partition, topic_of_log(_log_id),
                     (SELECT p.earliest_offset FROM partition_states p WHERE p.log_id = _log_id AND p.partition = _partition)),
    HINT = _advice || ' Read older records with a consumer, or from the files in the view pgcursus.remote_files.';
END
$$;
