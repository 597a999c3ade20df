-- schedules: the schedules of the topics that the role may describe.
--
-- Columns:
--   name          schedule name
--   topic         topic name
--   cron          the cron expression
--   time_zone     the zone in which it is evaluated
--   next_run_at   the next run; in the past while no broker is running, or after an error
--   last_run_at   the scheduled time of the last published run; NULL before the first
--   last_id       that run's ID, like the result of publish()
--   missed_runs   the number of runs that were skipped because a later one was already due
--   error         why the next run could not be published; NULL if there is no such error
--   role          the role whose rights apply: the last caller of schedule()
--   key           record key
--   payload       record value
--   event_type    event type
--   headers       as passed to schedule()
--   key_text      the key as text; NULL if it is not UTF-8 text
--   payload_text  the payload as text; NULL if it is not UTF-8 text
--
-- The last six columns are NULL unless the role may read the topic.
CREATE OR REPLACE VIEW pgcursus.schedules WITH (security_barrier) AS
SELECT s.name,
       s.topic,
       s.cron,
       s.time_zone,
       s.next_run_at,
       s.last_run_at,
       s.last_id,
       s.missed_runs,
       s.error,
       s.roles[cardinality(s.roles)]::text AS role,
       r.key,
       r.payload,
       r.event_type,
       r.headers,
       pgcursus.text_of(r.key) AS key_text,
       pgcursus.text_of(r.payload) AS payload_text
  -- OFFSET 0 keeps the caller's conditions from being applied before the access checks.
  FROM (SELECT d.*, (SELECT t.name FROM pgcursus_internal.topic_definitions t WHERE t.topic_id = d.topic_id) AS topic
          FROM pgcursus_internal.schedule_definitions d
         WHERE (SELECT pgcursus_internal.is_authorized(current_user, 'describe_topic', 'topic', t.name)
                  FROM pgcursus_internal.topic_definitions t WHERE t.topic_id = d.topic_id)
        OFFSET 0) s
  LEFT JOIN LATERAL (
    SELECT s.key, s.payload, s.event_type, s.headers
     WHERE pgcursus_internal.is_authorized(current_user, 'fetch', 'topic', s.topic)
    OFFSET 0) r ON true;
