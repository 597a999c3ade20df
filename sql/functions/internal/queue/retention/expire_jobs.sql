-- expire_jobs: dead-letters the next chunk of a queue's unsettled jobs below an offset, even if they are leased.
--
-- Arguments: _group_id, _group  the queue; _log_id, _partition, _end; _reason  the error text of the dead letters.
-- Returns:   the number of jobs; 0 also if a worker has locked them or the dead-letter topic cannot be created.
-- Errors:    as dead_letter_records().
-- Tables:    queue_deliveries, queue_positions (written), and as claim_next_jobs() and dead_letter_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_jobs(
  _group_id bigint, _group text, _log_id bigint, _partition int, _end bigint, _reason text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _limit    CONSTANT bigint := 500::bigint;
  _bytes    bigint := 16777216::bigint;
  _count    bigint := 0::bigint;
  _row      queue_deliveries;
  _position queue_positions;
  _seen     record;
BEGIN
  IF NOT pg_try_advisory_xact_lock_shared(group_lock_key(_group)) THEN
    RETURN _count;
  ELSIF NOT lock_queue_partition(_group_id, _log_id, _partition, 0, _may_be_new => true) THEN
    RETURN _count;
  ELSIF NOT EXISTS (SELECT FROM unsettled_queues(_log_id, _partition, _end) q WHERE q.group_id = _group_id) THEN
    RETURN _count;  -- settled or deleted before the locks were acquired
  ELSIF NOT can_dead_letter(_log_id) THEN
    RETURN _count;
  END IF;

  SELECT q.* INTO _position FROM queue_position(_group_id, _log_id, _partition) q;
  IF NOT FOUND THEN
    _position := apply_queue_changes(first_queue_position(_group_id, _log_id, _partition, 0), false);  -- for redriven jobs
  END IF;
  FOR _row IN
    SELECT d.*
      FROM queue_deliveries d
     WHERE d.log_id = _log_id AND d.partition = _partition AND d.group_id = _group_id
       AND d.first_offset >= _position.rows_from AND d.first_offset < least(_position.next_offset, _end)
       AND lower(d.offsets) < _end AND NOT d.is_redriven
     ORDER BY d.first_offset
       FOR UPDATE SKIP LOCKED
  LOOP
    WHILE lower(_row.offsets) < _end AND _count < _limit AND _bytes > 0 LOOP
      _seen := visible_offsets(_log_id, _partition, lower(_row.offsets), least(upper(_row.offsets), _end), _limit - _count, _bytes,
                               _row.is_uncommitted AND (SELECT p.reads_uncommitted FROM queue_policy(_group) p));
      EXIT WHEN _seen.next_offset <= lower(_row.offsets);
      PERFORM dead_letter_records(_row, _seen.offsets * _row.offsets, concat_ws('; last error: ', _reason, _row.last_error));
      _count := _count + count_offsets(_seen.offsets * _row.offsets);
      _bytes := _bytes - _seen.byte_count;
      _row.offsets := _row.offsets * int8multirange(int8range(_seen.next_offset, NULL));
    END LOOP;
    PERFORM remove_delivery(_row);
    PERFORM insert_delivery(_row) WHERE NOT isempty(_row.offsets);
    EXIT WHEN _count >= _limit OR _bytes <= 0;
  END LOOP;

  IF _position.next_offset < _end AND _count < _limit AND _bytes > 0 THEN  -- jobs that were never delivered
    _seen := claim_next_jobs(_group_id, _log_id, _partition, _position.next_offset, _end, _limit - _count, _bytes);
    _row := NULL;
    SELECT _log_id, _partition, _group_id, 0, false
      INTO _row.log_id, _row.partition, _row.group_id, _row.delivery_count, _row.is_redriven;
    PERFORM dead_letter_records(_row, _seen.offsets, _reason);
    _count := _count + count_offsets(_seen.offsets);
    _position.next_offset := _seen.next_offset;
  END IF;
  _position.rows_from := first_delivery_offset(_position);
  PERFORM store_queue_position(_position);
  RETURN _count;
END
$$;
