-- check_retention: finds what keeps retention from freeing disk space.
--
-- Returns:   findings, as check_installation().
-- Tables:    storage_tables, queue_holds, group_definitions, topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_retention()
RETURNS TABLE ("check" text, severity text, message text, advice text)
LANGUAGE sql VOLATILE
AS $$
  SELECT 'retention_blocked', 'warning',
         format('%s of expired records have been waiting for %s minutes to be removed. They are kept by: %s.',
                pg_size_pretty(s.byte_count), floor(extract(epoch FROM now() - s.kept_since) / 60), b.blockers),
         'Let a backup finish. Otherwise end the session with SELECT pg_terminate_backend(PID); or drop the slot.'
    FROM storage_tables s, truncation_blockers(s) AS b (blockers)
   WHERE s.kept_since < now() - interval '5 minutes' AND b.blockers IS NOT NULL
   UNION ALL
 (SELECT 'queue_holds_retention', CASE WHEN min(h.held_since) < now() - interval '1 hour' THEN 'warning' ELSE 'notice' END,
         format('Unsettled jobs of queue %s have held back the %s of topic %s for %s minutes.',
                g.name, h.cleanup, t.name, floor(extract(epoch FROM now() - min(h.held_since)) / 60)),
         -- The command omits the name, which a client has chosen and which may contain shell syntax.
         'Start or add workers. If the queue is abandoned: pgcursus group delete NAME'
    FROM queue_holds h
    JOIN group_definitions g USING (group_id)
    JOIN topic_definitions t ON t.log_id = h.log_id
   GROUP BY g.name, t.name, h.cleanup
   ORDER BY min(h.held_since)
   LIMIT 10)
$$;
