-- clean_queues: a housekeeping step that erases the remains of deleted and settled jobs, which otherwise wait for a worker.
--
-- Returns:   done  rows changed; more  whether there may be more to do.
-- Errors:    none.
-- Tables:    group_definitions, topic_definitions, partition_states, queue_positions, queue_changes (read), and as
--            drop_deleted_jobs().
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
  done := 0;
  PERFORM set_config('synchronous_commit', 'off', true);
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
