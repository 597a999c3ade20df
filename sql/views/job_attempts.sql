-- job_attempts: the ended attempts of each work queue that has a history, in the topics that the role may read.
--
-- A condition on id, key_text or ended_at uses an index.
--
-- Columns:
--   group       queue name
--   topic       topic name
--   id          the job's ID
--   key_text    the key as text; NULL if it is not UTF-8 text
--   event_type  event type
--   attempt     from 1, and again after a redrive or a reset
--   outcome     completed, failed, expired or cancelled
--   error       why the attempt did not complete
--   result      as passed to acknowledge()
--   started_at  when the job was leased; NULL if it was cancelled before
--   ended_at    when the outcome was stored
--   partition   partition number
--   offset      offset; NULL if the record was not in the log
--   key         record key
--   timestamp   as in the view jobs
CREATE OR REPLACE VIEW pgcursus.job_attempts WITH (security_barrier) AS
SELECT g.name AS "group", t.name AS topic, a.job_id AS id, a.key_text, a.event_type, a.attempt, a.outcome, a.error, a.result,
       a.started_at, a.ended_at, a.partition, a.record_offset AS "offset", a.key, a.created_at AS "timestamp"
  FROM pgcursus_internal.group_definitions g
  JOIN pgcursus_internal.topic_definitions t ON t.name = ANY (g.topics)
 CROSS JOIN LATERAL pgcursus_internal.visible_history((SELECT pgcursus_internal.caller_ticket()), g.name, t.name) v
 -- The branches receive the caller's conditions, but are not flattened, so they read nothing before the access check. They
 -- divide the keys as key_label_of() does. Only the first may use job_history_end, which "+ 0" selects. IS TRUE keeps the
 -- planner from preferring that index for a condition that nearly all rows meet.
 CROSS JOIN LATERAL (
    SELECT h.*, h.key_label AS key_text
      FROM pgcursus_internal.job_history h
     WHERE h.log_id = v.log_id AND h.group_id + 0 = v.group_id AND (h.ended_at >= v.kept_since) IS TRUE
       AND (h.key_label >= chr(1) AND h.key_label < chr(2)) IS NOT TRUE
     UNION ALL
    SELECT h.*, pgcursus.text_of(h.key) COLLATE "C"
      FROM pgcursus_internal.job_history h
     WHERE h.log_id = v.log_id AND h.group_id = v.group_id AND h.ended_at >= v.kept_since
       AND h.key_label >= chr(1) AND h.key_label < chr(2)) a
 WHERE g.registered AND g.selector = 'queue';
