-- jobs: the unsettled jobs of each work queue, in the topics that the role may read.
--
-- It reads the records, so select a group and a topic. A condition on state that excludes waiting skips the backlog. The
-- view queue_backlogs counts jobs without decoding them, list_jobs() returns them in pages, and describe_job() finds one by
-- its ID.
--
-- Columns:
--   group         queue name
--   topic         topic name
--   id            the result of publish(); negative for a record that was written otherwise
--   state         scheduled, waiting, running or retrying. A delayed job is waiting as soon as it is due
--   attempts      number of deliveries so far, including a running one
--   error         the last error that a worker reported
--   until         when the job's delay, lease or backoff ends
--   partition     partition number
--   offset        offset; NULL until the record is in the log
--   key           record key
--   payload       record value
--   timestamp     record timestamp, or else the time when it was published or appended
--   event_type    event type
--   metadata      metadata set by the producer
--   headers       record headers, as in take()
--   key_text      the key as text; NULL if it is not UTF-8 text
--   payload_text  the payload as text; NULL if it is not UTF-8 text
CREATE OR REPLACE VIEW pgcursus.jobs WITH (security_barrier) AS
SELECT g.name AS "group", t.name AS topic, (j.job).id, j.state, (j.job).attempts, (j.job).error, (j.job).until,
       (j.job).partition, (j.job)."offset", (j.job).key, (j.job).payload, (j.job)."timestamp", (j.job).event_type,
       (j.job).metadata, (j.job).headers,
       pgcursus.text_of((j.job).key) AS key_text,
       pgcursus.text_of((j.job).payload) AS payload_text
  FROM pgcursus_internal.group_definitions g
  JOIN pgcursus_internal.topic_definitions t ON t.name = ANY (g.topics)
 CROSS JOIN LATERAL (  -- the planner omits a branch whose constant state is not selected
    SELECT (d.job).state, d.job
      FROM (SELECT pgcursus_internal.visible_jobs((SELECT pgcursus_internal.caller_ticket()), g.name, t.name, 'delivered') AS job
            OFFSET 0) d
     UNION ALL
    SELECT 'waiting', pgcursus_internal.visible_jobs((SELECT pgcursus_internal.caller_ticket()), g.name, t.name, 'waiting')
     UNION ALL
    SELECT 'scheduled', pgcursus_internal.visible_jobs((SELECT pgcursus_internal.caller_ticket()), g.name, t.name, 'scheduled')) j
 WHERE g.registered AND g.selector = 'queue' AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
