-- retire_log_objects: retires the next chunk of the remote objects of a removed log's partition.
--
-- Arguments: _log_id, _partition; _from  the end offset at which the previous chunk ended, initially 0.
-- Returns:   retired  the number of objects, at most 500 and 0 when finished; reached  where this chunk ended.
-- Errors:    none.
-- Tables:    remote_objects (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.retire_log_objects(
  _log_id bigint, _partition int, _from bigint, OUT retired bigint, OUT reached bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
BEGIN
  WITH changed AS (
    UPDATE remote_objects o SET (state, retired_at, blocks) = ('retired', clock_timestamp(), NULL)
     WHERE o.ctid = ANY (ARRAY(SELECT s.ctid
                                 FROM remote_objects s
                                WHERE s.log_id = _log_id AND s.partition = _partition AND s.state = 'stored'
                                  AND s.end_offset >= _from
                                ORDER BY s.end_offset
                                LIMIT 500))
    RETURNING o.end_offset
  )
  SELECT count(*), coalesce(max(c.end_offset), 0) INTO retired, reached FROM changed c;
END
$$;
