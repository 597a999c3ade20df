-- delayed: the records that wait for their delivery time, in the topics that the role may read.
--
-- The rows of a topic are in the order of deliver_at, so a LIMIT returns the next ones. An ORDER BY reads all of them.
--
-- Columns:
--   topic            topic name
--   id               identifies the record in cancel_delayed(); orders records with the same deliver_at
--   deliver_at       when the record is due
--   published_at     when it was published
--   partition        the partition that it will enter
--   key              record key
--   payload          record value; NULL for a tombstone
--   event_type       event type
--   metadata         event metadata
--   headers          record headers, as in the view records
--   idempotency_key  as passed to publish()
--   key_text         the key as text; NULL if it is not UTF-8 text
--   payload_text     the payload as text; NULL if it is not UTF-8 text
CREATE OR REPLACE VIEW pgcursus.delayed WITH (security_barrier) AS
SELECT t.name AS topic,
       d.id,
       d.deliver_at,
       d.staged_at AS published_at,
       d.partition,
       c.key,
       c.payload,
       c.event_type,
       c.metadata,
       CASE WHEN d.headers IS NOT NULL
            THEN pgcursus_internal.other_headers(d.headers, d.event_type, d.schema_version, d.aggregate_version, d.metadata)
       END AS headers,
       c.idempotency_key,
       pgcursus.text_of(c.key) AS key_text,
       pgcursus.text_of(c.payload) AS payload_text
  FROM pgcursus_internal.topic_definitions t
 -- The LIMIT keeps the caller's conditions from being applied before the access check. The planner does not know that it
 -- is NULL, and so takes the order from the index instead of sorting.
 CROSS JOIN LATERAL (
    SELECT r.*
      FROM pgcursus_internal.delayed_records r
     WHERE r.log_id = t.log_id AND r.deliver_at >= (SELECT pgcursus_internal.earliest_due_time())
       AND r.partition >= 0  -- selects the index
       AND pgcursus_internal.is_authorized(current_user, 'fetch', 'topic', t.name)
     ORDER BY r.deliver_at
     LIMIT (SELECT NULL::bigint)) d
 -- This hides the statistics of the content from the planner. Its estimates would reveal values.
 CROSS JOIN LATERAL (SELECT d.key, d.payload, d.event_type, d.metadata, d.idempotency_key OFFSET 0) c;
