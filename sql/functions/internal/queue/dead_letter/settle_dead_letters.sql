-- settle_dead_letters: redrives or discards a queue's dead letters, oldest first; see redrive() and discard().
--
-- Arguments: _group, _topic  the queue, which the caller has locked in shared mode, and the source topic;
--            _action  redrive or discard; _ids  as in selected_dead_letters();
--            _before  an offset of the dead-letter topic; NULL: its end;
--            _enough  stop after about this many jobs; NULL: no limit;
--            _may_write  as in cancel_queue_job().
-- Returns:   settled, skipped  counts, as in redrive_records();
--            continue_before  NULL if all were examined; else the _before with which to continue.
-- Tables:    redrive_progress, job_outcomes (written), and as flush_outbox() and redrive_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.settle_dead_letters(
  _group pgcursus_internal.group_definitions, _topic pgcursus_internal.topic_definitions, _letters_log_id bigint,
  _action text, _ids bigint[], _before bigint, _enough bigint, _may_write boolean,
  OUT settled bigint, OUT skipped bigint, OUT continue_before bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _wanted bigint[] := _ids;  -- those not found yet
  _first  bigint;
  _done   int8multirange;
  _range  int8range;
  _from   bigint;
  _seen   record;
  _step   record;
BEGIN
  settled := 0;
  skipped := 0;
  -- A job counts as dead as soon as its dead letter is in the outbox.
  IF EXISTS (SELECT FROM unrelayed_records(_letters_log_id, 0)) THEN
    PERFORM flush_outbox(_letters_log_id, 0);
  END IF;
  -- This lock serializes concurrent calls, and covers the partitions without a position; see lock_queue_partition().
  PERFORM pg_advisory_xact_lock(consumer_lock_key(_group.group_id, _topic.log_id, -1));
  SELECT t.earliest_offset, least(t.committed_limit, _before) INTO _first, _before FROM partition_tail(_letters_log_id, 0) t;
  IF NOT FOUND THEN
    RETURN;
  END IF;
  _done := int8multirange(int8range(0, _first)) + coalesce(
    (SELECT p.offsets FROM redrive_progress p WHERE p.log_id = _letters_log_id AND p.group_name = _group.name), '{}');
  SELECT min(coalesce((SELECT o.letter_from
                         FROM job_outcomes o
                        WHERE o.log_id = _topic.log_id AND o.job_id = u.id AND o.group_id = _group.group_id
                          AND o.outcome = 'dead'), 0))
    INTO _first
    FROM unnest(_ids) AS u (id);

  <<ranges>>
  FOR _range IN SELECT unnest(int8multirange(int8range(least(coalesce(_first, 0), _before), _before)) - _done) LOOP
    _from := lower(_range);
    WHILE _from < upper(_range) LOOP
      EXIT ranges WHEN _wanted = '{}';
      IF settled >= _enough THEN
        continue_before := _before;
        EXIT ranges;
      END IF;
      _seen := visible_offsets(_letters_log_id, 0, _from, upper(_range), CASE WHEN _ids IS NULL THEN 1000 ELSE 100 END, 16777216);
      EXIT WHEN _seen.next_offset <= _from;  -- an open transaction
      IF _action = 'redrive' THEN
        SELECT r.* INTO _step FROM redrive_records(_group, _topic, _letters_log_id, _seen.offsets, _ids) r;
      ELSE
        SELECT coalesce(range_agg(int8range(l.record_offset, l.record_offset + 1)), '{}') AS handled,
               array_agg(l.job_id) FILTER (WHERE l.is_genuine) AS job_ids, int8multirange() AS skipped
          INTO _step
          FROM selected_dead_letters(_group.name, _topic.name, _letters_log_id, _seen.offsets, _ids) l;
        UPDATE job_outcomes o SET outcome = 'discarded', releases_key = _may_write
         WHERE o.log_id = _topic.log_id AND o.job_id = ANY (_step.job_ids) AND o.group_id = _group.group_id
           AND o.outcome = 'dead';
      END IF;
      settled := settled + count_offsets(_step.handled);
      skipped := skipped + count_offsets(_step.skipped);
      IF _ids IS NULL THEN
        _done := _done + (int8multirange(int8range(_from, _seen.next_offset)) - _step.skipped);
      ELSIF _step.job_ids IS NOT NULL THEN
        _done := _done + _step.handled;
        _wanted := ARRAY(SELECT unnest(_wanted) EXCEPT SELECT unnest(_step.job_ids));
      END IF;
      _from := _seen.next_offset;
    END LOOP;
  END LOOP;

  INSERT INTO redrive_progress VALUES (_letters_log_id, _group.name, _done)
      ON CONFLICT (log_id, group_name) DO UPDATE SET offsets = excluded.offsets;
  IF settled > 0 THEN
    PERFORM audit(_action, 'group', _group.name,
                  jsonb_strip_nulls(jsonb_build_object('topic', _topic.name, 'records', settled, 'ids', _ids[:100])));
    PERFORM notify_brokers('control', 'group ' || _group.name);  -- wake waiting share consumers
  END IF;
END
$$;
