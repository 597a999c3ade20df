-- every_queue: the view queues, including the rows that the role may not see, and three more columns of count_jobs().
CREATE OR REPLACE VIEW pgcursus_internal.every_queue AS
SELECT x."group",
       t.name AS topic,
       c.partition,
       c.waiting::numeric AS waiting,
       c.taken::numeric AS taken,
       c.next_lease_expiry,
       c.delayed::numeric AS delayed,
       (SELECT min(h.held_since)
          FROM pgcursus_internal.queue_holds h
         WHERE h.log_id = t.log_id AND h.partition = c.partition AND h.group_id = g.group_id) AS held_since,
       c.retrying,
       c.postponed,
       c.due,
       c.oldest_waiting_at
  FROM pgcursus_internal.group_definitions g
  JOIN pgcursus_internal.topic_definitions t ON t.name = ANY (g.topics)
 -- The name depends on the topic's row, as in every_group_lag, so that the view queues authorizes only the groups of the selected
 -- topics. The condition is always true. PostgreSQL 19 would remove IS NOT NULL, and then authorize every queue.
 CROSS JOIN LATERAL (SELECT CASE WHEN t.name >= '' THEN g.name END) AS x ("group")
 CROSS JOIN LATERAL pgcursus_internal.count_jobs(g.group_id, t.log_id) c
 WHERE g.registered AND g.name = x."group" AND g.selector = 'queue' AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
