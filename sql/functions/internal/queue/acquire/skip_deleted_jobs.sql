-- skip_deleted_jobs: moves a queue's position to the log start offset, and drops the prefetched jobs below it.
--
-- Returns:   the new position, which the caller must store.
-- Tables:    as remove_delivery().
--
-- DeleteRecords is how an administrator purges a queue. A job that a worker has locked stays for the next call. The
-- caller holds lock_queue_partition().
CREATE OR REPLACE FUNCTION pgcursus_internal.skip_deleted_jobs(_position pgcursus_internal.queue_positions, _earliest bigint)
RETURNS pgcursus_internal.queue_positions
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _deleted CONSTANT bigint[] := ARRAY(SELECT d.first_offset FROM deliveries_within(_position) d
                                       WHERE d.is_prefetched AND d.first_offset < _earliest);
  _first   bigint := CASE WHEN _position.next_offset < _earliest THEN _position.next_offset END;
  _row     queue_deliveries;
BEGIN
  FOR _row IN SELECT d.* FROM lock_deliveries(_position, _deleted) d WHERE d.is_prefetched LOOP
    PERFORM remove_delivery(_row);
    _first := least(_first, _row.first_offset);
  END LOOP;
  IF _first IS NOT NULL THEN
    RAISE WARNING 'queue "%" skips offsets % to %, which were deleted from partition % of topic "%"',
      (SELECT g.name FROM group_definitions g WHERE g.group_id = _position.group_id), _first, _earliest - 1,
      _position.partition, topic_of_log(_position.log_id);
  END IF;
  _position.prefetched_offsets := trim_available(_position, _position.prefetched_offsets, _is_prefetched => true);
  _position.next_offset := greatest(_position.next_offset, _earliest);
  RETURN _position;
END
$$;
