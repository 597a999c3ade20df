-- streams: the event streams of all topics, one row per aggregate at its current version.
--
-- A condition on topic uses an index; use read_stream() for a single aggregate. A key of 1,000 bytes or more is shown
-- in full only while its last event is retained. Topics that the role may not read are omitted.
--
-- Columns:
--   topic             topic name
--   aggregate         the stream's key
--   version           version of the last event
--   partition         the partition that holds the stream
--   last_event_at     append time of the last event; NULL if retention has removed it
--   snapshot_version  version of the latest snapshot; NULL if there is none
--   snapshot_at       time when that snapshot was saved
--   log_id            internal ID of the topic's log
--   aggregate_text    the stream's key as text; NULL if it is not UTF-8 text
CREATE OR REPLACE VIEW pgcursus.streams WITH (security_barrier) AS
SELECT t.name AS topic,
       k.aggregate,
       v.version,
       v.partition,
       b.appended_at AS last_event_at,
       s.version AS snapshot_version,
       s.saved_at AS snapshot_at,
       t.log_id,
       pgcursus.text_of(k.aggregate) AS aggregate_text
  FROM pgcursus_internal.topic_definitions t
  JOIN (SELECT DISTINCT ON (l.log_id, l.stream_key) l.*
          FROM pgcursus_internal.stream_versions l
         ORDER BY l.log_id, l.stream_key, l.version DESC) v USING (log_id)
  LEFT JOIN pgcursus_internal.record_batches b
    ON b.log_id = v.log_id AND b.partition = v.partition AND b.base_offset = v.base_offset
   AND b.record_count > 0
   AND b.base_offset >= (SELECT p.earliest_offset FROM pgcursus_internal.partition_states p
                          WHERE p.log_id = v.log_id AND p.partition = v.partition)
  LEFT JOIN pgcursus_internal.stream_snapshots s ON s.log_id = v.log_id AND s.stream_key = v.stream_key
 -- The CASE keeps the caller's conditions from being applied before the access check.
 CROSS JOIN LATERAL (
    SELECT CASE WHEN t.log_id = v.log_id
                THEN coalesce(b.keys[v.record_offset - v.base_offset + 1], v.stream_key) END AS aggregate) k
 WHERE pgcursus_internal.is_authorized(current_user, 'fetch', 'topic', t.name)
   AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
