-- Erasing the state of jobs whose records have been removed.
--
-- Problem
--   DeleteRecords does not wait for a queue's locks, so copies of deleted records can remain in queue_deliveries.
--   Workers drop those rows, but a queue may have no worker. The IDs and outcomes of jobs must also be deleted after
--   their records, and an outcome's error may quote the record.
--
-- Design
--   Two housekeeping steps do this. clean_queues() finds the partitions that have such rows, and drop_deleted_jobs()
--   removes the rows under the same locks as a worker. expire_job_states() visits the partitions in job_state_cleanups,
--   and forget_job_states() deletes their rows of record_ids and job_outcomes.
--
--   clean_queues() also applies the queue_changes of an idle keyed queue, because they have hashes of keys.
--
-- Invariants
--   * drop_deleted_jobs() skips a partition instead of waiting for the lock of the group or the partition.
--   * A running job keeps its row without the copy of its record, so its worker can still settle it. Jobs in
--     job_copies are not dropped here (deleted_deliveries()).
--   * forget_job_states() keeps an outcome while the job has a copy, or while its letter_from is still in the
--     dead-letter topic. expire_job_states() returns to such a partition every hour.

-- clean_queues: a housekeeping step that erases the remains of deleted and settled jobs, which otherwise wait for a worker.
-- It also applies the limits of queues to the copies of their jobs.
--
-- Returns:   done  rows changed; more  whether there may be more to do.
-- Errors:    none.
-- Tables:    group_definitions, topic_definitions, partition_states, queue_positions, queue_changes (read), and as
--            drop_deleted_jobs() and expire_job_copies().
--
-- Those are the rows of the jobs that DeleteRecords has removed, and the order keys in queue_changes of a partition that no
-- worker has polled for a minute. It looks at every queue, because a worker can commit its copies after the deletion. The
-- partitions are chosen at random, so that locked ones cannot keep it from the others.
CREATE OR REPLACE FUNCTION pgcursus_internal.clean_queues(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _now   CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _queue pg_catalog.record;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  done := expire_job_copies();
  FOR _queue IN
    SELECT g.group_id, g.name, p.log_id, p.partition, p.earliest_offset, i.is_idle
      FROM group_definitions g
      JOIN topic_definitions t ON t.name = ANY (g.topics)
      JOIN partition_states p ON p.log_id = t.log_id
     CROSS JOIN LATERAL queue_position(g.group_id, p.log_id, p.partition) q
     CROSS JOIN LATERAL (SELECT q.moved_at NOT BETWEEN _now - interval '1 minute' AND _now) AS i (is_idle)
     WHERE g.registered AND g.selector = 'queue'
       AND ((q.rows_from < p.earliest_offset AND EXISTS (SELECT FROM deleted_deliveries(q, p.earliest_offset)))
            OR (i.is_idle AND EXISTS (SELECT FROM pending_changes(g.group_id, p.log_id, p.partition, q.changes_horizon) c
                                       WHERE c.order_key IS NOT NULL)))
     ORDER BY random()
     LIMIT 50
  LOOP
    done := done + drop_deleted_jobs(_queue.group_id, _queue.name, _queue.log_id, _queue.partition,
                                     _queue.earliest_offset, _queue.is_idle);
    EXIT WHEN done >= 500;
  END LOOP;
  more := done > 0;
END
$$;

-- expire_job_states: a housekeeping step that deletes the IDs and outcomes of records that no longer exist.
--
-- Returns:   done  rows removed; more  whether there may be more to remove.
-- Errors:    none.
-- Tables:    dropped_records, job_state_cleanups, deferred_extensions (written), partition_states, job_outcomes (read), and as
--            forget_job_states().
--
-- A partition in which outcomes remain, for the sake of their dead letters, is checked again every hour. Their errors may
-- quote the records.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_job_states(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _limit    CONSTANT int := 2000;
  _from     CONSTANT pg_catalog.timestamptz := sweep_start('pgcursus.dropped_sweep');
  _before   CONSTANT pg_catalog.timestamptz := now() - interval '1 day';
  _cleanup  pgcursus_internal.job_state_cleanups;
  _earliest bigint;
  _end      bigint;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  DELETE FROM dropped_records d
   WHERE d.ctid = ANY (ARRAY(SELECT o.ctid FROM dropped_records o WHERE o.dropped_at >= _from AND o.dropped_at < _before
                              ORDER BY o.dropped_at LIMIT _limit));
  GET DIAGNOSTICS done = ROW_COUNT;
  PERFORM end_sweep('pgcursus.dropped_sweep', CASE WHEN done = _limit THEN _from ELSE _before END);
  DELETE FROM deferred_extensions e WHERE e.log_id >= 0 AND e.leased_until < now();  -- log_id selects the index

  FOR _cleanup IN
    SELECT c.*
      FROM job_state_cleanups c
     WHERE (c.checked_at BETWEEN now() - interval '1 hour' AND now()) IS NOT TRUE
     LIMIT 100
       FOR UPDATE SKIP LOCKED
  LOOP
    _earliest := (SELECT p.earliest_offset FROM partition_states p
                   WHERE p.log_id = _cleanup.log_id AND p.partition = _cleanup.partition);
    _end := least(
      _earliest,
      (SELECT i.base_offset FROM record_ids i
        WHERE i.log_id = _cleanup.log_id AND i.partition = _cleanup.partition AND i.base_offset > _cleanup.next_offset
          AND i.base_offset < _earliest
        ORDER BY i.base_offset OFFSET _limit LIMIT 1),
      (SELECT o.record_offset FROM job_outcomes o
        WHERE o.log_id = _cleanup.log_id AND o.partition = _cleanup.partition AND o.record_offset > _cleanup.next_offset
          AND o.record_offset < _earliest
        ORDER BY o.record_offset OFFSET _limit LIMIT 1));
    done := done + forget_job_states(_cleanup.log_id, _cleanup.partition, _cleanup.next_offset, _end,
                                     int8multirange(int8range(_earliest, NULL)));

    IF _end < _earliest THEN
      UPDATE job_state_cleanups c SET next_offset = _end WHERE c.log_id = _cleanup.log_id AND c.partition = _cleanup.partition;
      EXIT;
    END IF;
    IF NOT EXISTS (SELECT FROM job_outcomes o
                    WHERE o.log_id = _cleanup.log_id AND o.partition = _cleanup.partition AND o.record_offset < _earliest) THEN
      DELETE FROM job_state_cleanups c WHERE c.log_id = _cleanup.log_id AND c.partition = _cleanup.partition;
    ELSE
      UPDATE job_state_cleanups c SET (next_offset, checked_at) = (0, now())
       WHERE c.log_id = _cleanup.log_id AND c.partition = _cleanup.partition;
    END IF;
    EXIT WHEN done >= _limit;
  END LOOP;
  more := FOUND OR done >= _limit;
END
$$;

-- forget_job_states: deletes the IDs and outcomes of a partition's removed records among the offsets in [_from, _end).
--
-- Arguments: _kept  the offsets whose records may still exist.
-- Returns:   the number of rows deleted.
-- Tables:    record_ids, job_outcomes, published_keys (written), partition_states, topic_definitions, job_copies (read).
--
-- The outcome of a dead or redriven job outlives its record for as long as the dead letter or its copy does. A later
-- call removes it.
CREATE OR REPLACE FUNCTION pgcursus_internal.forget_job_states(
  _log_id bigint, _partition int, _from bigint, _end bigint, _kept int8multirange)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _first_letter CONSTANT bigint := (SELECT p.earliest_offset
                                      FROM dead_letter_topic_of(topic_of_log(_log_id)) t
                                      JOIN partition_states p ON p.log_id = t.log_id AND p.partition = 0);
  _ids          bigint;
  _outcomes     bigint;
BEGIN
  DELETE FROM record_ids i
   WHERE i.log_id = _log_id AND i.partition = _partition AND i.base_offset >= _from AND i.base_offset < _end
     AND NOT _kept && int8range(i.base_offset, i.base_offset + cardinality(i.ids));
  GET DIAGNOSTICS _ids = ROW_COUNT;
  WITH forgotten AS (
    DELETE FROM job_outcomes o
     WHERE o.ctid = ANY (ARRAY(
             SELECT j.ctid
               FROM job_outcomes j
              WHERE j.log_id = _log_id AND j.partition = _partition AND j.record_offset >= _from AND j.record_offset < _end
                AND NOT _kept @> j.record_offset AND (j.letter_from >= _first_letter) IS NOT TRUE
                AND NOT EXISTS (SELECT FROM job_copies r
                                 WHERE r.log_id = j.log_id AND r.partition = j.partition AND r.group_id = j.group_id
                                   AND r.record_offset = j.record_offset
                                OFFSET 0)
                FOR UPDATE SKIP LOCKED))
    RETURNING o.job_id, o.outcome, o.releases_key
  ), released AS (  -- claim_published_keys() could no longer find these jobs in job_cancellations()
    DELETE FROM published_keys k
     WHERE k.ctid = ANY (ARRAY(
             SELECT p.ctid
               FROM published_keys p
              WHERE p.record_id = ANY (ARRAY(SELECT f.job_id FROM forgotten f
                                              WHERE f.outcome IN ('cancelled', 'discarded') AND f.releases_key))
                FOR UPDATE SKIP LOCKED))
  )
  SELECT count(*) INTO _outcomes FROM forgotten;
  RETURN _ids + _outcomes;
END
$$;

-- drop_from_delivery: removes the jobs whose records are gone from a row of queue_deliveries that the caller has locked.
--
-- Arguments: _offsets  include those jobs.
-- Returns:   the number of jobs removed.
-- Tables:    queue_deliveries (written), and as remove_delivery() and insert_delivery().
--
-- A running job keeps its row without the copy of its record, so that its worker can settle it and its key stays blocked.
CREATE OR REPLACE FUNCTION pgcursus_internal.drop_from_delivery(_row pgcursus_internal.queue_deliveries, _offsets int8multirange)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _count CONSTANT bigint := count_offsets(_row.offsets * _offsets);
BEGIN
  IF lease_end(_row) > clock_timestamp() THEN
    UPDATE queue_deliveries d
       SET (job_id, key, payload, event_type, metadata, headers, last_error) = (NULL, NULL, NULL, NULL, NULL, NULL, NULL)
     WHERE d.log_id = _row.log_id AND d.partition = _row.partition AND d.group_id = _row.group_id AND d.first_offset = _row.first_offset;
    RETURN 0::bigint;
  END IF;
  PERFORM remove_delivery(_row);
  _row.offsets := _row.offsets - _offsets;
  _row.first_offset := lower(_row.offsets);
  PERFORM insert_delivery(_row) WHERE NOT isempty(_row.offsets);
  RETURN _count;
END
$$;

-- deleted_deliveries (private): returns a queue's rows of queue_deliveries that drop_deleted_jobs() must change, in offset order.
--
-- Arguments: _position  the queue's position; _earliest  the log start offset.
-- Tables:    queue_deliveries (read).
--
-- A running job counts only while its row has a copy of its record, or an error. There is no SET clause, so that it can be
-- inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.deleted_deliveries(_position pgcursus_internal.queue_positions, _earliest bigint)
RETURNS TABLE (first_offset bigint)
LANGUAGE sql STABLE
AS $$
  SELECT d.first_offset
    FROM pgcursus_internal.queue_deliveries d
   WHERE d.log_id = _position.log_id AND d.partition = _position.partition AND d.group_id = _position.group_id
     AND d.first_offset >= _position.rows_from AND d.first_offset < least(_position.next_offset, _earliest)
     AND lower(d.offsets) < _earliest AND NOT d.has_copy
     AND ((pgcursus_internal.lease_end(d) > statement_timestamp()) IS NOT TRUE
          OR num_nonnulls(d.key, d.payload, d.event_type, d.metadata, d.headers, d.last_error) > 0)
   ORDER BY d.first_offset
$$;

-- drop_deleted_jobs (private): drops the next chunk of a queue's jobs below a partition's log start offset, and applies its changes.
--
-- Arguments: _group_id, _group  the queue; _log_id, _partition; _earliest  the log start offset;
--            _is_idle  no worker has polled the partition lately, so its changes are applied even if no job is dropped.
-- Returns:   the number of rows changed, including the position; 0 if the queue or the partition is locked.
-- Errors:    none.
-- Tables:    queue_deliveries, queue_positions (written), and as drop_from_delivery() and apply_queue_changes().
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
    _dropped := _dropped + drop_from_delivery(_row, _deleted);
  END LOOP;
  IF _dropped > 0 THEN
    RAISE WARNING 'dropped % jobs of queue "%" that were deleted from partition % of topic "%"',
      _dropped, _group, _partition, topic_of_log(_log_id);
  END IF;

  IF _changed = 0 AND NOT _is_idle THEN
    RETURN _changed;
  END IF;
  _position := apply_queue_changes(_position);
  _position.rows_from := first_delivery_offset(_position);
  PERFORM store_queue_position(_position);
  RETURN _changed + 1;
END
$$;
