-- streams: every aggregate of every topic with event streams, at its current version.
--
-- last_event_at is NULL once retention has removed the last event. Finds the aggregates of a topic by the
-- index; one alone is found by read_stream(). A key of 1,000 bytes or more shows whole only
-- while its last event is there. Topics that the role may not read are not there.
--
-- Columns:
--   topic             its name
--   aggregate         the stream's key
--   version           of its last event
--   partition         where its events are
--   last_event_at     when that was appended; NULL: retention has removed it
--   snapshot_version  of the latest snapshot; NULL: there is none
--   snapshot_at       when it was saved
--   log_id            the topic's
CREATE OR REPLACE VIEW pgcursus.streams WITH (security_barrier) AS
SELECT t.name AS topic,
       CASE WHEN t.log_id = v.log_id  -- records.sql says why
            THEN coalesce(b.keys[v.record_offset - v.base_offset + 1], v.stream_key) END AS aggregate,
       v.version,
       v.partition,
       b.appended_at AS last_event_at,
       s.version AS snapshot_version,
       s.saved_at AS snapshot_at,
       t.log_id
  FROM pgcursus.topic_definitions t
  JOIN (SELECT DISTINCT ON (l.log_id, l.stream_key) l.*
          FROM pgcursus.stream_versions l
         ORDER BY l.log_id, l.stream_key, l.version DESC) v USING (log_id)
  LEFT JOIN pgcursus.record_batches b
    ON b.log_id = v.log_id AND b.partition = v.partition AND b.base_offset = v.base_offset
   AND b.record_count > 0
   AND b.base_offset >= (SELECT p.earliest_offset FROM pgcursus.partition_states p
                          WHERE p.log_id = v.log_id AND p.partition = v.partition)
  LEFT JOIN pgcursus.stream_snapshots s ON s.log_id = v.log_id AND s.stream_key = v.stream_key
 WHERE pgcursus.sql_may_read(t.name, t.auth_policy, t.read_acl) AND EXISTS (SELECT FROM pgcursus.batch_slice_guard);
