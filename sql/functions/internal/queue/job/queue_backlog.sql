-- queue_backlog: counts the jobs of a queue by topic and state.
--
-- Returns:   the columns of the view queue_backlogs from topic to oldest_waiting_at;
--            available, held_since  the columns waiting and held_since of the view queues;
--            delayed  the jobs in a backoff.
-- Tables:    group_definitions, topic_definitions, delayed_counts, delayed_count_changes, delayed_records (read), and as the
--            view queues, unappended_cancellations() and count_dead_letters().
--
-- A job whose backoff or lease has ended is available to workers, but its state is retrying.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_backlog(_group text)
RETURNS TABLE (
  topic text, scheduled bigint, waiting bigint, running bigint, retrying bigint, dead_letters bigint,
  has_more_dead_letters boolean, oldest_waiting_at timestamptz, available bigint, delayed bigint, held_since timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT q.topic,
         coalesce((SELECT c.record_count
                     FROM pgcursus_internal.delayed_counts c
                    WHERE c.log_id = t.log_id
                    ORDER BY c.version DESC
                    LIMIT 1), 0)
           + (SELECT coalesce(sum(c.change), 0)
                FROM pgcursus_internal.delivery_position() p, pgcursus_internal.uncounted_delayed_changes(p.horizon, NULL) c
               WHERE c.log_id = t.log_id)
           - q.due
           - (SELECT count(*)
                FROM pgcursus_internal.unappended_cancellations(g.group_id, t.log_id) c
               WHERE (SELECT r.deliver_at FROM pgcursus_internal.delayed_records r WHERE r.id = c.id) > statement_timestamp())
           + q.postponed,
         greatest(q.available + q.delayed - q.retrying, 0), q.running, q.retrying, d.dead_letters, d.has_more,
         q.oldest_waiting_at, q.available, q.delayed, q.held_since
    FROM (SELECT p.topic, sum(p.waiting)::bigint AS available, sum(p.taken)::bigint AS running,
                 sum(p.delayed - p.postponed)::bigint AS delayed, sum(p.retrying)::bigint AS retrying,
                 sum(p.postponed)::bigint AS postponed, sum(p.due)::bigint AS due,
                 min(p.oldest_waiting_at) AS oldest_waiting_at, min(p.held_since) AS held_since
            FROM pgcursus_internal.every_queue p
           WHERE p."group" = _group
           GROUP BY p.topic) q
    JOIN pgcursus_internal.topic_definitions t ON t.name = q.topic
    JOIN pgcursus_internal.group_definitions g ON g.name = _group
   CROSS JOIN LATERAL pgcursus_internal.count_dead_letters(_group, pgcursus_internal.dead_letter_topic_name(q.topic, '.dlq')) d
$$;
