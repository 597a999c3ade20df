-- every_group_lag: the view group_lag, including the rows that the role may not see.
CREATE OR REPLACE VIEW pgcursus_internal.every_group_lag AS
SELECT g.name AS "group",
       x.topic,
       x.partition,
       x.member COLLATE "C" AS member,
       done.committed,
       f.earliest_offset,
       p.end_offset,
       p.stable_offset,
       CASE g.selector WHEN 'queue' THEN (x.jobs ->> 'unsettled')::bigint
                       ELSE greatest(p.end_offset - greatest(done.committed, f.earliest_offset), 0) END AS lag,
       done.committed_at
  FROM pgcursus_internal.group_definitions g
  CROSS JOIN LATERAL (
    -- The owners and a queue's jobs are looked up once per group, and only if the query uses them. The LIMIT keeps it that way.
    SELECT t.topic, n.partition,
           (SELECT jsonb_object_agg(a.topic || '/' || o.partition, m.member)
              FROM pgcursus_internal.visible_members((SELECT pgcursus_internal.caller_ticket()), g.name) m,
                   jsonb_each(m.assignment) AS a (topic, partitions),
                   jsonb_array_elements_text(a.partitions) AS o (partition)
             WHERE g.selector <> 'queue') ->> (t.topic || '/' || n.partition) AS member,
           (SELECT jsonb_object_agg(d.name || '/' || c.partition,
                                    jsonb_build_object('unsettled', c.waiting + c.taken + c.delayed, 'first_offset', c.first_offset))
              FROM pgcursus_internal.topic_definitions d, pgcursus_internal.count_jobs(g.group_id, d.log_id) c
             WHERE g.selector = 'queue' AND d.name = ANY (g.topics)) -> (t.topic || '/' || n.partition) AS jobs
      FROM unnest(g.topics, g.partition_counts) AS t (topic, partitions)
     -- The array and the LIMIT lower the planner's estimate from 10,000 rows per group to 10. PostgreSQL would otherwise
     -- compile the query (JIT), which takes far longer than running it.
     CROSS JOIN LATERAL unnest(ARRAY(SELECT generate_series(0, t.partitions - 1))) AS n (partition)
     LIMIT (SELECT NULL::bigint)) x
  JOIN pgcursus_internal.topic_definitions t ON t.name = x.topic
  -- LIMIT forces one index lookup per partition. The planner might otherwise scan the table for each group.
 CROSS JOIN LATERAL (
    SELECT s.*
      FROM pgcursus_internal.current_log_ends s
     WHERE s.log_id = t.log_id AND s.partition = x.partition
     LIMIT 1) p
 CROSS JOIN LATERAL (  -- queues do not read from remote storage
    SELECT CASE g.selector WHEN 'queue' THEN p.earliest_offset ELSE p.log_start_offset END) AS f (earliest_offset)
  LEFT JOIN LATERAL (
    (SELECT o.next_offset AS committed, o.committed_at
       FROM pgcursus_internal.offset_commits o
      WHERE o.group_id = g.group_id AND o.log_id = p.log_id AND o.partition = p.partition
      ORDER BY o.next_offset DESC
      LIMIT 1)
     UNION ALL  -- a group has rows in only one of the two
    (SELECT coalesce((x.jobs ->> 'first_offset')::bigint, q.next_offset), q.moved_at
       FROM pgcursus_internal.queue_positions q
      WHERE q.log_id = p.log_id AND q.partition = p.partition AND q.group_id = g.group_id
      ORDER BY q.version DESC
      LIMIT 1)) done ON true
 WHERE g.registered AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
