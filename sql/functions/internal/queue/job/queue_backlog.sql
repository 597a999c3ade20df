-- queue_backlog: counts the jobs of a queue by topic and state.
--
-- Returns:   waiting, in_flight, delayed, held_since  as in the view queues, but postponed jobs are not delayed;
--            retrying   the jobs in that state, whether they are delayed or already waiting again;
--            scheduled  the postponed jobs, and the topic's records that are not due yet unless the queue has
--              cancelled them;
--            dead_letters  a lower bound if has_more_dead_letters; see dead_letter_offsets().
-- Tables:    group_definitions, topic_definitions, partition_states, delayed_counts,
--            delayed_count_changes, delayed_records, job_outcomes (read), and as the view queues and dead_letter_offsets().
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_backlog(_group text)
RETURNS TABLE (
  topic text, waiting bigint, in_flight bigint, delayed bigint, retrying bigint, scheduled bigint, dead_letters bigint,
  has_more_dead_letters boolean, held_since timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT q.topic, q.waiting, q.in_flight, greatest(q.delayed - q.postponed, 0), q.retrying,
         coalesce((SELECT c.record_count
                     FROM pgcursus_internal.delayed_counts c
                    WHERE c.log_id = t.log_id
                    ORDER BY c.version DESC
                    LIMIT 1), 0)
           + q.postponed
           + (SELECT coalesce(sum(c.change), 0)
                FROM pgcursus_internal.delivery_position() p, pgcursus_internal.uncounted_delayed_changes(p.horizon, NULL) c
               WHERE c.log_id = t.log_id)
           - (SELECT count((SELECT r.id FROM pgcursus_internal.delayed_records r WHERE r.id = o.job_id))
                FROM pgcursus_internal.partition_states p
                JOIN pgcursus_internal.job_outcomes o ON o.log_id = p.log_id AND o.partition = p.partition
               WHERE p.log_id = t.log_id AND o.record_offset IS NULL AND o.group_id = g.group_id),
         pgcursus_internal.count_offsets(d.offsets), d.stopped_at IS NOT NULL, q.held_since
    FROM (SELECT p.topic, sum(p.waiting)::bigint AS waiting, sum(p.taken)::bigint AS in_flight,
                 sum(p.delayed)::bigint AS delayed, sum(p.retrying)::bigint AS retrying, sum(p.postponed)::bigint AS postponed,
                 min(p.held_since) AS held_since
            FROM pgcursus_internal.every_queue p
           WHERE p."group" = _group
           GROUP BY p.topic) q
    JOIN pgcursus_internal.topic_definitions t ON t.name = q.topic
    JOIN pgcursus_internal.group_definitions g ON g.name = _group
   CROSS JOIN LATERAL pgcursus_internal.dead_letter_offsets(_group, pgcursus_internal.dead_letter_topic_name(q.topic, '.dlq'), NULL) d
$$;
