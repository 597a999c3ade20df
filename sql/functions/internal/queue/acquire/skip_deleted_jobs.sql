-- skip_deleted_jobs: moves a queue's position to the log start offset, and drops the prefetched jobs below it.
--
-- Returns:   the new position, which the caller stores.
-- Tables:    queue_deliveries (written).
--
-- DeleteRecords is how an administrator purges a queue. A job that a worker has locked stays for the next call. The
-- caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.skip_deleted_jobs(_position pgcursus_internal.queue_positions, _earliest bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _first bigint;
BEGIN
  WITH dropped AS (
    DELETE FROM queue_deliveries d
     WHERE d.ctid = ANY (ARRAY(SELECT o.ctid
                                 FROM queue_deliveries o
                                WHERE o.log_id = _position.log_id AND o.partition = _position.partition
                                  AND o.group_id = _position.group_id AND o.is_prefetched AND o.first_offset < _earliest
                                  FOR UPDATE SKIP LOCKED))
    RETURNING d.first_offset
  )
  SELECT least(min(d.first_offset), CASE WHEN _position.next_offset < _earliest THEN _position.next_offset END) INTO _first
    FROM dropped d;
  IF _first IS NOT NULL THEN
    RAISE WARNING 'queue "%" skips offsets % to %, which were deleted from partition % of topic "%"',
      (SELECT g.name FROM group_definitions g WHERE g.group_id = _position.group_id), _first, _earliest - 1,
      _position.partition, topic_of_log(_position.log_id);
  END IF;
  _position.next_offset := greatest(_position.next_offset, _earliest);
  RETURN _position;
END
$$;
