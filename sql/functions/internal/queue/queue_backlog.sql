-- queue_backlog: counts the jobs of a queue by topic and state.
--
-- Returns:   waiting, in_flight, delayed, held_since  as in the view queues;
--            scheduled  the topic's records that are not due yet (the view delayed);
--            dead_letters  a lower bound if has_more_dead_letters; see dead_letter_offsets().
-- Tables:    topic_definitions, delayed_records (read), and as the view queues and dead_letter_offsets().
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_backlog(_group text)
RETURNS TABLE (
  topic text, waiting bigint, in_flight bigint, delayed bigint, scheduled bigint, dead_letters bigint,
  has_more_dead_letters boolean, held_since timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT q.topic, q.waiting, q.in_flight, q.delayed,
         (SELECT count(*)
            FROM pgcursus_internal.delayed_records r
            JOIN pgcursus_internal.topic_definitions t USING (log_id)
           WHERE t.name = q.topic),
         pgcursus_internal.count_offsets(d.offsets), d.stopped_at IS NOT NULL, q.held_since
    FROM (SELECT p.topic, sum(p.waiting)::bigint AS waiting, sum(p.taken)::bigint AS in_flight,
                 sum(p.delayed)::bigint AS delayed, min(p.held_since) AS held_since
            FROM pgcursus_internal.every_queue p
           WHERE p."group" = _group
           GROUP BY p.topic) q
   CROSS JOIN LATERAL pgcursus_internal.dead_letter_offsets(_group, pgcursus_internal.dead_letter_topic_name(q.topic, '.dlq'), NULL) d
$$;
