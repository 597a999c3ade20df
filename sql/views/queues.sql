-- queues: the backlog of each work queue, by partition.
--
-- Columns:
--   group              queue name
--   topic              topic name
--   partition          partition number, from 0
--   waiting            number of available records: new, released, redriven, or with an expired lease. Like consumer lag,
--                      it counts new ones by their offsets, so it is an upper bound with transactions or compaction
--   taken              number of leased records
--   next_lease_expiry  earliest expiry of those leases
--   delayed            number of records that are waiting for their next attempt
--   held_since         since when unsettled records have held back retention or compaction; NULL if they do not
CREATE OR REPLACE VIEW pgcursus.queues WITH (security_barrier) AS
SELECT v."group", v.topic, v.partition, v.waiting, v.taken, v.next_lease_expiry, v.delayed, v.held_since
  FROM pgcursus_internal.every_queue v
 WHERE pgcursus_internal.is_authorized(current_user, 'describe_group', 'group', v."group")
   AND pgcursus_internal.is_authorized(current_user, 'describe_group', 'topic', v.topic);
