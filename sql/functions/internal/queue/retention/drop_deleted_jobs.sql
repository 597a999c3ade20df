-- drop_deleted_jobs: drops the next chunk of a queue's jobs below a partition's log start offset, and applies its changes.
--
-- Arguments: _group_id, _group  the queue; _log_id, _partition; _earliest  the log start offset;
--            _is_idle  no worker has polled the partition lately, so its changes are applied even if no job is dropped.
-- Returns:   the number of rows changed, including the position; 0 if the queue or the partition is locked.
-- Errors:    none.
-- Tables:    queue_deliveries, queue_positions (written), and as remove_delivery() and apply_queue_changes().
--
-- A running job keeps its row without the copy of its record, so that its worker can settle it and its key stays blocked.
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_deleted_jobs(
  _group_id bigint, _group text, _log_id bigint, _partition int, _earliest bigint, _is_idle boolean)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _deleted  CONSTANT int8multirange := int8multirange(int8range(NULL, _earliest));
  _changed  bigint := 0::bigint;
  _dropped  bigint := 0::bigint;
  _position queue_positions;
  _row      queue_deliveries;
BEGIN
  IF NOT pg_try_advisory_xact_lock_shared(group_lock_key(_group)) THEN
    RETURN _changed;
  ELSIF NOT lock_queue_partition(_group_id, _log_id, _partition, 0, _may_be_new => false) THEN
    RETURN _changed;
  END IF;
  SELECT q.* INTO _position FROM queue_position(_group_id, _log_id, _partition) q;
  IF NOT FOUND THEN
    RETURN _changed;  -- deleted before the locks were acquired
  END IF;

  FOR _row IN
    SELECT d.*
      FROM lock_deliveries(_position, ARRAY(SELECT o.first_offset FROM deleted_deliveries(_position, _earliest) o LIMIT 500)) d
  LOOP
    _changed := _changed + 1;
    IF _row.leased_until > clock_timestamp() THEN
      UPDATE queue_deliveries d
         SET (key, payload, event_type, metadata, headers, last_error) = (NULL, NULL, NULL, NULL, NULL, NULL)
       WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id AND d.first_offset = _row.first_offset;
      CONTINUE;
    END IF;
    PERFORM remove_delivery(_row);
    _dropped := _dropped + count_offsets(_row.offsets * _deleted);
    _row.offsets := _row.offsets - _deleted;
    _row.first_offset := lower(_row.offsets);
    PERFORM insert_delivery(_row) WHERE NOT isempty(_row.offsets);
  END LOOP;
  IF _dropped > 0 THEN
    RAISE WARNING 'dropped % jobs of queue "%" that were deleted from partition % of topic "%"',
      _dropped, _group, _partition, topic_of_log(_log_id);
  END IF;

  IF _changed = 0 AND NOT _is_idle THEN
    RETURN _changed;
  END IF;
  _position := apply_queue_changes(_position, (SELECT p.is_ordered FROM queue_policy(_group) p));
  _position.rows_from := first_delivery_offset(_position);
  PERFORM store_queue_position(_position);
  RETURN _changed + 1;
END
$$;
