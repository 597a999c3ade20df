-- queue_backlogs: the number of jobs in each state, by work queue and topic.
--
-- It counts the rows of the views jobs and dead_letters, needs their rights, and works while no broker or worker runs.
--
-- Columns:
--   group                  queue name
--   topic                  topic name
--   scheduled              jobs that are delayed or postponed, and not due yet
--   waiting                jobs that wait for their first attempt; an upper bound, as in the view queues
--   running                jobs that a worker has leased
--   retrying               jobs whose attempt has failed or whose lease has expired, whether or not their backoff has ended
--   dead_letters           dead jobs; NULL if the role may not read the dead-letter topic
--   has_more_dead_letters  dead_letters is a lower bound, because only about 10,000 records of that topic are examined
--   oldest_waiting_at      since when the oldest job without a lease, delay or backoff is waiting, as in the view queues. It may be
--                          a retrying one, or one that waits for another job of its key. NULL if there is none
--   paused                 whether the queue is paused
CREATE OR REPLACE VIEW pgcursus.queue_backlogs WITH (security_barrier) AS
SELECT g.name AS "group", b.topic COLLATE "C" AS topic, b.scheduled, b.waiting, b.running, b.retrying, b.dead_letters,
       b.has_more_dead_letters, b.oldest_waiting_at, b.paused
  FROM pgcursus_internal.group_definitions g
 CROSS JOIN LATERAL pgcursus_internal.visible_backlogs((SELECT pgcursus_internal.caller_ticket()), g.name) b
 WHERE g.registered AND g.selector = 'queue' AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
