-- every_queue: the view queues, including the rows that the role may not see, and two columns of count_deliveries().
CREATE OR REPLACE VIEW pgcursus_internal.every_queue AS
SELECT g.name AS "group",
       t.name AS topic,
       p.partition,
       greatest(pgcursus_internal.partition_end(p.log_id, p.partition) - n.next_offset, 0) + d.waiting::numeric
         - (SELECT count(*)
              FROM pgcursus_internal.job_outcomes o
             WHERE o.log_id = p.log_id AND o.partition = p.partition AND o.record_offset >= n.next_offset
               AND o.group_id = g.group_id AND o.outcome = 'cancelled') AS waiting,
       d.taken::numeric AS taken,
       d.next_lease_expiry,
       d.delayed::numeric AS delayed,
       (SELECT min(h.held_since)
          FROM pgcursus_internal.queue_holds h
         WHERE h.log_id = p.log_id AND h.partition = p.partition AND h.group_id = g.group_id) AS held_since,
       d.retrying,
       d.postponed
  FROM pgcursus_internal.group_definitions g
  JOIN pgcursus_internal.topic_definitions t ON t.name = ANY (g.topics)
  JOIN pgcursus_internal.partition_states p ON p.log_id = t.log_id
 CROSS JOIN LATERAL (
    SELECT greatest((SELECT q.next_offset
                       FROM pgcursus_internal.queue_positions q
                      WHERE q.log_id = p.log_id AND q.partition = p.partition AND q.group_id = g.group_id
                      ORDER BY q.version DESC
                      LIMIT 1), p.earliest_offset) AS next_offset
    OFFSET 0) n
 CROSS JOIN LATERAL pgcursus_internal.count_deliveries(g.group_id, p.log_id, p.partition, p.earliest_offset) d
 WHERE g.registered AND g.selector = 'queue' AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
