-- every_group_lag: the view group_lag, including the rows that the role may not see.
CREATE OR REPLACE VIEW pgcursus_internal.every_group_lag AS
SELECT x."group",
       x.topic,
       x.partition,
       own.member COLLATE "C" AS member,
       done.committed,
       f.earliest_offset,
       p.end_offset,
       p.stable_offset,
       CASE g.selector WHEN 'queue' THEN (own.jobs ->> 'unsettled')::bigint
                       ELSE greatest(p.end_offset - greatest(done.committed, f.earliest_offset), 0) END AS lag,
       done.committed_at,
       -- PostgreSQL omits this for a query that does not use it, provided that it calls no volatile function.
       (SELECT greatest(statement_timestamp() - u.since, interval '0')
          FROM (SELECT CASE WHEN g.selector = 'queue' THEN (own.jobs ->> 'oldest_waiting_at')::timestamptz
                            WHEN greatest(done.committed, f.earliest_offset) < p.end_offset
                            THEN pgcursus_internal.visible_unread_time((SELECT pgcursus_internal.caller_ticket()), t.name, x.partition,
                                                                       greatest(done.committed, f.earliest_offset)) END
                OFFSET 0) u (since)
         WHERE u.since IS NOT NULL) AS oldest_unread_age,
       g.selector <> 'queue' AND done.committed IS NULL AND f.earliest_offset < p.end_offset AS is_lag_uncertain
  FROM pgcursus_internal.group_definitions g
  CROSS JOIN LATERAL (
    -- The owners and a queue's jobs are looked up once per group, and only for a row that the query uses. unnest() in the select list
    -- keeps it that way, because PostgreSQL then does not merge this subquery. Unlike LIMIT, it lets a condition on the topic in.
    -- The name comes from the same row, so that group_lag authorizes only the groups that such a condition has left.
    -- The array lowers the planner's estimate from 1,000 partitions to 10. PostgreSQL would otherwise compile the query (JIT), which
    -- takes far longer than running it.
    SELECT t."group" COLLATE "C" AS "group", t.topic COLLATE "C" AS topic,
           unnest(ARRAY(SELECT generate_series(0, t.partitions - 1))) AS partition,
           (SELECT pgcursus_internal.visible_owners((SELECT pgcursus_internal.caller_ticket()), g.name) WHERE g.selector <> 'queue') AS owners,
           (SELECT jsonb_object_agg(d.name || '/' || c.partition,
                                    jsonb_build_object('unsettled', c.waiting + c.taken + c.delayed, 'first_offset', c.first_offset,
                                                       'oldest_waiting_at', c.oldest_waiting_at))
              FROM pgcursus_internal.topic_definitions d, pgcursus_internal.count_jobs(g.group_id, d.log_id) c
             WHERE g.selector = 'queue' AND d.name = ANY (g.topics)) AS jobs
      FROM pgcursus_internal.topics_of_group(g.name, g.topics, g.partition_counts) t) x
 CROSS JOIN LATERAL (SELECT x.owners ->> (x.topic || '/' || x.partition), x.jobs -> (x.topic || '/' || x.partition)) AS own (member, jobs)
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
    (SELECT coalesce((own.jobs ->> 'first_offset')::bigint, q.next_offset), q.moved_at
       FROM pgcursus_internal.queue_positions q
      WHERE q.log_id = p.log_id AND q.partition = p.partition AND q.group_id = g.group_id
      ORDER BY q.version DESC
      LIMIT 1)) done ON true
 WHERE g.registered AND g.name = x."group" AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
