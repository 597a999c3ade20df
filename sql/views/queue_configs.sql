-- queue_configs: the policy of each work queue that exists or has been configured; see configure_queue().
--
-- Columns:
--   group                queue name
--   max_attempts         number of deliveries after which a job is dead-lettered
--   lease                default lease
--   backoff              delay after the first failure; NULL if not set: 1 second for retry(), none for share consumers
--   max_backoff          cap on the delay
--   max_hold             how long a job may outlive the topic's retention before it is dead-lettered; NULL: no limit
--   ordered              whether the jobs of one key run one at a time and in order
--   paused               whether deliveries are suspended
--   max_running          number of jobs that can be leased at once; NULL: no limit
--   lost_topics          the topics in which it was deleted, and delivers nothing until configure_queue() or reset_offset() starts it again
--   history              how long ended attempts are kept; NULL if not set
--   max_running_per_key  as max_running, for each key
CREATE OR REPLACE VIEW pgcursus.queue_configs AS
SELECT c."group", c.max_attempts, c.lease, c.backoff, c.max_backoff, c.max_hold, c.ordered, c.paused, c.max_running,
       ARRAY(SELECT t.name
               FROM pgcursus_internal.topic_definitions t
              WHERE t.log_id = ANY (ARRAY(SELECT l.log_id FROM pgcursus_internal.lost_offsets l WHERE l.group_name = c."group"))
                AND pgcursus_internal.is_authorized(current_user, 'describe_group', 'topic', t.name)
              ORDER BY t.name) AS lost_topics,
       c.history, c.max_running_per_key
  FROM pgcursus_internal.show_queue_configs(pgcursus_internal.caller_ticket()) c;
