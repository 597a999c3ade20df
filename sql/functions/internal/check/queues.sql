-- The findings of `pgcursus doctor` about work queues.
--
-- Problem
--   A queue keeps its jobs whatever the retention of their topic, so an abandoned one grows without an error. The queue of a reader
--   does not keep them, which its users may not expect.
--
-- Design
--   check_queues() names both kinds, from queue_holds, the copies of jobs and the queues' definitions.
--
-- Invariants
--   * Advice never puts the name of a queue into a shell command, because a client has chosen that name.

-- check_queues: returns findings, as check_installation().
--
-- Tables:    queue_holds, job_copies, group_definitions, topic_definitions, partition_states, broker_limits (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_queues()
RETURNS TABLE ("check" text, severity text, message text, advice text)
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _much      CONSTANT bigint := (SELECT least(1000000000, nullif(l.max_storage_bytes, 0) / 10) FROM broker_limits l);
  _abandoned CONSTANT text := 'If the queue is abandoned: pgcursus group delete NAME --force';
BEGIN
  RETURN QUERY
  -- Check queue_holds_space (notice or warning): A queue's unsettled and dead jobs keep 1 MB from retention or compaction.
  --   It is a warning from 1 GB, or a tenth of `max_storage_bytes`.
  SELECT 'queue_holds_space', CASE WHEN h.bytes >= _much THEN 'warning' ELSE 'notice' END,
         format('The unsettled and dead jobs of queue %s keep %s from retention or compaction.', h.name, pg_size_pretty(h.bytes)),
         'Start or add workers, and retry or discard its dead jobs. ' || _abandoned
    FROM queue_held_bytes() h
   WHERE h.bytes >= least(_much, 1000000)
   ORDER BY h.bytes DESC
   LIMIT 10;

  RETURN QUERY
  -- Check queue_holds_retention (notice or warning): A queue's unsettled jobs hold back retention. It is a warning after an
  --   hour.
  SELECT 'queue_holds_retention', CASE WHEN min(h.held_since) < now() - interval '1 hour' THEN 'warning' ELSE 'notice' END,
         format('Unsettled jobs of queue %s have held back the %s of topic %s for %s minutes.',
                g.name, h.cleanup, t.name, floor(extract(epoch FROM now() - min(h.held_since)) / 60)),
         'Start or add workers. ' || _abandoned
    FROM queue_holds h
    JOIN group_definitions g USING (group_id)
    JOIN topic_definitions t ON t.log_id = h.log_id
   WHERE h.cleanup <> 'dead letters'
   GROUP BY g.name, t.name, h.cleanup
   ORDER BY min(h.held_since)
   LIMIT 10;

  RETURN QUERY
  SELECT 'removed_records_kept', 'notice',
         format('Queue %s has %s whose records topic %s no longer has.', g.name, counted(count(*), 'unsettled job'), t.name),
         'A job''s copy is removed when it has run. To erase it earlier, call cancel_job(). ' || _abandoned
    FROM job_copies r
    JOIN partition_states p USING (log_id, partition)
    JOIN group_definitions g ON g.group_id = r.group_id
    JOIN topic_definitions t ON t.log_id = r.log_id
   WHERE r.record_offset < p.log_start_offset
   GROUP BY g.name, t.name
   ORDER BY g.name, t.name
   LIMIT 10;

  RETURN QUERY
  -- Check queue_of_reader (notice): The jobs of a queue expire, because a client that may not write to the topic has created
  --   it.
  SELECT 'queue_of_reader', 'notice',
         format('The jobs of queue %s expire, because a client that may not write to topic %s has created it.', g.name, t.name),
         format('To keep them until they are settled, run as a role that may: SELECT pgcursus.configure_queue(%L, topic => %L);', g.name, t.name)
    FROM group_definitions g
    JOIN topic_definitions t ON t.name = ANY (g.topics)
   WHERE g.registered AND g.selector = 'queue' AND is_reader_queue(g, t)
   ORDER BY g.name, t.name
   LIMIT 10;
END
$$;
