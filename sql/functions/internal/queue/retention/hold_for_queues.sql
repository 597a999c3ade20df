-- hold_for_queues: limits a partition's cleanup to the records that its queues have settled.
--
-- Arguments: _cleanup  retention or compaction; _end  it is due for the records below this offset;
--            _continues  it may be due for later records too, so a hold does not end here, and covers the whole log.
-- Returns:   settled_end  the cleanup may remove records below this offset, at most _end;
--            more  jobs were dead-lettered, and another call may get further.
-- Errors:    none.
-- Tables:    queue_holds, retention_schedule (written), and as unsettled_queues() and expire_jobs().
--
-- A job that has been in the way for the queue's max_hold is dead-lettered, so an abandoned queue cannot keep records for
-- ever. A row of queue_holds tells since when that is so for the jobs below an offset. As more jobs come due, a hold gains
-- up to ten rows per max_hold. The caller holds lock_cleaner_state().
CREATE OR REPLACE FUNCTION pgcursus_internal.hold_for_queues(
  _log_id bigint, _partition int, _cleanup text, _end bigint, _continues boolean, OUT settled_end bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _now     CONSTANT timestamptz := clock_timestamp();
  _due     CONSTANT bigint := CASE WHEN _continues THEN partition_end(_log_id, _partition) ELSE _end END;
  _holding bigint[] := ARRAY[]::bigint[];
  _queue   record;
  _limit   interval;
  _overdue bigint;
  _expired bigint;
BEGIN
  settled_end := _end;
  more := false;
  FOR _queue IN SELECT q.* FROM unsettled_queues(_log_id, _partition, _end) q LOOP
    settled_end := least(settled_end, _queue.first_offset);
    _holding := _holding || _queue.group_id;
    _limit := _queue.max_hold_ms * interval '1 millisecond';
    BEGIN
      PERFORM FROM queue_holds h
        WHERE h.log_id = _log_id AND h.partition = _partition AND h.group_id = _queue.group_id AND h.cleanup = _cleanup;
      IF NOT FOUND THEN
        PERFORM schedule_retention(_log_id, _partition);
        RAISE WARNING 'unsettled jobs of queue "%" are holding back % of partition % of topic "%" at offset %',
          _queue.name, _cleanup, _partition, topic_of_log(_log_id), _queue.first_offset
          USING HINT = 'Start its workers or delete the group. The jobs are dead-lettered after the queue''s max_hold.';
      END IF;
      DELETE FROM queue_holds h
       WHERE h.ctid = ANY (ARRAY(SELECT o.ctid
                                   FROM queue_holds o
                                  WHERE o.log_id = _log_id AND o.partition = _partition AND o.group_id = _queue.group_id
                                    AND o.cleanup = _cleanup AND o.end_offset <= _queue.first_offset
                                    FOR UPDATE SKIP LOCKED));
      INSERT INTO queue_holds
      SELECT _log_id, _partition, _queue.group_id, _cleanup, _now, _due
       WHERE NOT EXISTS (SELECT FROM queue_holds h
                          WHERE h.log_id = _log_id AND h.partition = _partition AND h.group_id = _queue.group_id
                            AND h.cleanup = _cleanup AND (h.end_offset >= _due OR h.held_since + _limit / 10 > _now));
      _overdue := (SELECT max(h.end_offset)
                     FROM queue_holds h
                    WHERE h.log_id = _log_id AND h.partition = _partition AND h.group_id = _queue.group_id
                      AND h.cleanup = _cleanup AND h.held_since + _limit <= _now);
      CONTINUE WHEN _overdue IS NULL;
      _expired := expire_jobs(_queue.group_id, _queue.name, _log_id, _partition, least(_end, _overdue),
                              format('not settled before %s', _cleanup));
      CONTINUE WHEN _expired = 0;
      more := true;
      RAISE WARNING '% % unsettled jobs of queue "%" in partition % of topic "%", because they held back % for longer than max_hold',
        CASE WHEN dead_letter_topic_name(topic_of_log(_log_id), '.dlq') IS NULL THEN 'dropped' ELSE 'dead-lettered' END,
        _expired, _queue.name, _partition, topic_of_log(_log_id), _cleanup;
    EXCEPTION WHEN insufficient_resources OR lock_not_available THEN  -- the cleanup of other partitions must continue
      RAISE WARNING 'could not process the unsettled jobs of queue "%" in topic "%": %', _queue.name, topic_of_log(_log_id), SQLERRM;
    END;
  END LOOP;
  IF settled_end < _end OR NOT _continues THEN
    PERFORM end_queue_holds(_log_id, _partition, _cleanup, _holding);
  END IF;
END
$$;
