-- redrive_queue: returns a queue's dead letters to that queue, oldest first; see redrive().
--
-- Arguments: _group, _topic  the queue, which the caller has locked in shared mode, and the source topic;
--            _before  an offset of the dead-letter topic; NULL: its end;
--            _enough  stop after about this many jobs; NULL: no limit.
-- Returns:   redriven, skipped  counts, as in redrive_records();
--            continue_before  NULL if all were examined; else the _before with which to continue.
-- Tables:    redrive_progress (written), record_batches (read), and as redrive_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.redrive_queue(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _letters_log_id bigint,
  _before bigint, _enough bigint, OUT redriven bigint, OUT skipped bigint, OUT continue_before bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET jit = off
AS $$
DECLARE
  _done    int8multirange;
  _skipped int8multirange := int8multirange();
  _range   int8range;
  _from    bigint;
  _seen    record;
  _step    record;
BEGIN
  redriven := 0;
  -- This lock serializes concurrent calls, and covers the partitions without a position; see lock_queue_partition().
  PERFORM pg_advisory_xact_lock(consumer_lock_key(_group.group_id, _topic.log_id, -1));
  _done := coalesce((SELECT p.offsets FROM redrive_progress p WHERE p.log_id = _letters_log_id AND p.group_name = _group.name), '{}');
  _before := coalesce((SELECT least(t.committed_limit, _before) FROM partition_tail(_letters_log_id, 0) t), 0);
  <<ranges>>
  FOR _range IN SELECT unnest(int8multirange(int8range(0, _before)) - _done) LOOP
    _from := lower(_range);
    WHILE _from < upper(_range) LOOP
      IF redriven >= _enough THEN
        continue_before := _before;
        EXIT ranges;
      END IF;
      _seen := visible_offsets(_letters_log_id, 0, _from, upper(_range), 1000, 16777216);
      EXIT WHEN _seen.next_offset <= _from;  -- an open transaction
      _step := redrive_records(_group, _topic, _letters_log_id, _seen.offsets);
      redriven := redriven + _step.redriven;
      _skipped := _skipped + _step.skipped;
      _done := _done + int8multirange(int8range(_from, _seen.next_offset));
      _from := _seen.next_offset;
    END LOOP;
  END LOOP;
  INSERT INTO redrive_progress VALUES (_letters_log_id, _group.name, _done - _skipped)
      ON CONFLICT (log_id, group_name) DO UPDATE SET offsets = excluded.offsets;
  skipped := count_offsets(_skipped);
  IF redriven > 0 THEN
    PERFORM audit('redrive', 'group', _group.name, jsonb_build_object('topic', _topic.name, 'records', redriven));
    PERFORM notify_brokers('control', 'group ' || _group.name);  -- wake waiting share consumers
  END IF;
END
$$;
