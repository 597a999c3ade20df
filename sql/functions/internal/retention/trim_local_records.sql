-- trim_local_records: advances a partition's log start offset to any local offset, even inside a row.
--
-- Arguments: _log_id, _partition  whose row in partition_states the caller has locked;
--            _earliest  the local log start offset; _to  the new log start offset, which is greater.
-- Returns:   _to, or on a full disk the start of the row that contains it.
-- Errors:    disk_full.
-- Tables:    log_segments, record_batches (written), and as advance_log_start() and the functions it calls.
--
-- The keyed bytes of a split segment are prorated, which is accurate enough for scheduling compaction.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_local_records(_log_id bigint, _partition int, _earliest bigint, _to bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _cleaner cleaner_states;
  _segment log_segments;
  _batch   record;
  _bytes   bigint;
BEGIN
  _cleaner := (lock_cleaner_state(_log_id, _partition)).cleaner;
  SELECT b.base_offset, b.last_offset INTO _batch
    FROM record_batches b
   WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset < _to
   ORDER BY b.base_offset DESC
   LIMIT 1;
  IF _batch.last_offset >= _to THEN
    DECLARE
      _uncut CONSTANT cleaner_states := _cleaner;
    BEGIN
      _cleaner := unindex_latest(_cleaner, _batch.base_offset, _to);
      PERFORM unindex_events(_log_id, _partition, _batch.base_offset, _to);
      PERFORM save_producer_states(_log_id, _partition, ARRAY[_batch.base_offset]);
      PERFORM cut_batch(_log_id, _partition, _batch.base_offset, _to);
    EXCEPTION WHEN disk_full THEN
      -- Cutting rewrites the row. Deleting the rows before it needs no space, and may free some.
      IF _batch.base_offset <= _earliest THEN
        RAISE;
      END IF;
      _cleaner := _uncut;
      _to := _batch.base_offset;
    END;
  END IF;

  FOR _segment IN
    SELECT s.*
      FROM log_segments s
     WHERE s.log_id = _log_id AND s.partition = _partition
       AND s.base_offset >= _earliest AND s.base_offset < _to
  LOOP
    _cleaner.closed_bytes := _cleaner.closed_bytes - _segment.byte_count;
    _cleaner.keyed_bytes := _cleaner.keyed_bytes - _segment.keyed_bytes;
    DELETE FROM log_segments s
     WHERE s.log_id = _log_id AND s.partition = _partition AND s.base_offset = _segment.base_offset;
    IF _segment.end_offset > _to THEN
      _bytes := bytes_between(_cleaner, _to, _segment.end_offset);
      _segment.base_offset := _to;
      _segment.keyed_bytes := (_segment.keyed_bytes::numeric * _bytes / greatest(_segment.byte_count, 1))::bigint;
      _segment.byte_count := _bytes;
      _cleaner.closed_bytes := _cleaner.closed_bytes + _segment.byte_count;
      _cleaner.keyed_bytes := _cleaner.keyed_bytes + _segment.keyed_bytes;
      INSERT INTO log_segments VALUES (_segment.*);
    END IF;
  END LOOP;
  IF _cleaner.measured_offset <= _to THEN
    _cleaner.active_base := _to;
    _cleaner.measured_offset := _to;
    _cleaner.active_bytes := 0;
    _cleaner.active_since := NULL;
  ELSIF _cleaner.active_base < _to THEN
    _cleaner.active_bytes := bytes_between(_cleaner, _to, _cleaner.measured_offset);
    _cleaner.active_base := _to;
  END IF;
  PERFORM store_cleaner_state(advance_log_start(_cleaner, _to));
  RETURN _to;
END
$$;
