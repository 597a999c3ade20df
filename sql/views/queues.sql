-- queues: the backlog of each work queue, by partition.
--
-- It needs no broker or worker: it includes the records in the outbox, and the delayed ones that are due.
--
-- Columns:
--   group              queue name
--   topic              topic name
--   partition          partition number, from 0
--   waiting            number of available records: new, released, redriven, or whose lease or backoff has ended. It is an
--                      upper bound with transactions, compaction, or duplicates that the relay has not dropped yet
--   taken              number of leased records
--   next_lease_expiry  earliest expiry of those leases
--   delayed            number of records that are waiting for their next attempt
--   held_since         since when unsettled records have held back retention or compaction; NULL if they do not
--   oldest_waiting_at  since when the oldest waiting record is available: the end of its lease or backoff, or else its
--                      append time. Until it is appended, the time when it was published or due. NULL if none is waiting
--   max_running        number of jobs that the whole queue can have leased at once; NULL: no limit
CREATE OR REPLACE VIEW pgcursus.queues WITH (security_barrier) AS
SELECT v."group", v.topic, v.partition, v.waiting, v.taken, v.next_lease_expiry, v.delayed, v.held_since, v.oldest_waiting_at,
       (SELECT nullif((c.configs ->> 'share.max.running.jobs')::int, -1)  -- a reader cannot execute queue_policy()
          FROM pgcursus_internal.group_configs c
         WHERE c.group_name = v."group") AS max_running
  FROM pgcursus_internal.every_queue v
 WHERE pgcursus_internal.is_authorized(current_user, 'describe_group', 'group', v."group")
   AND pgcursus_internal.is_authorized(current_user, 'describe_group', 'topic', v.topic);
