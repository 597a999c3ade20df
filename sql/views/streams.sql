-- streams: the event streams of all topics, one row per aggregate at its current version.
--
-- A query reads the stream index of each selected topic, and looks up only the events and snapshots of the streams that it
-- returns. read_stream() finds one aggregate without that scan. A key of 1,000 bytes or more is shown in full only while
-- its last event is retained. Topics that the role may not read are omitted.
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
       (SELECT b.appended_at
          FROM pgcursus_internal.record_batches b
         WHERE b.log_id = t.log_id AND b.partition = v.partition AND b.base_offset = r.base_offset AND b.record_count > 0
         LIMIT 1) AS last_event_at,
       (SELECT s.version FROM pgcursus_internal.stream_snapshots s
         WHERE s.log_id = t.log_id AND s.stream_key = v.stream_key) AS snapshot_version,
       (SELECT s.saved_at FROM pgcursus_internal.stream_snapshots s
         WHERE s.log_id = t.log_id AND s.stream_key = v.stream_key) AS snapshot_at,
       t.log_id,
       pgcursus.text_of(k.aggregate) AS aggregate_text
  FROM pgcursus_internal.topic_definitions t
 -- The LIMIT keeps the caller's conditions from being applied before the access check, and hides the statistics of the
 -- keys. Together with the range, it selects the index and keeps the estimate low; see permitted_records.
 CROSS JOIN LATERAL (
    SELECT DISTINCT ON (l.stream_key) l.stream_key, l.version, l.partition, l.base_offset, l.record_offset
      FROM pgcursus_internal.stream_versions l
     WHERE l.log_id = t.log_id AND l.log_id BETWEEN t.log_id AND t.log_id
       AND pgcursus_internal.is_authorized(current_user, 'fetch', 'topic', t.name)
     ORDER BY l.stream_key DESC, l.version DESC
     LIMIT (SELECT NULL::bigint)) v
 CROSS JOIN LATERAL (  -- NULL if retention has removed the event
    SELECT (SELECT v.base_offset
              FROM pgcursus_internal.partition_states p
             WHERE p.log_id = t.log_id AND p.partition = v.partition AND p.earliest_offset <= v.base_offset) AS base_offset) r
 CROSS JOIN LATERAL (  -- short_key() has shortened a long key
    SELECT CASE WHEN octet_length(v.stream_key) < 1000 THEN v.stream_key
                ELSE coalesce((SELECT b.keys[coalesce(array_position(b.offset_deltas, (v.record_offset - v.base_offset)::int),
                                                      v.record_offset - v.base_offset + 1)]  -- record_index(), which readers cannot call
                                 FROM pgcursus_internal.record_batches b
                                WHERE b.log_id = t.log_id AND b.partition = v.partition AND b.base_offset = r.base_offset
                                  AND b.record_count > 0
                                LIMIT 1), v.stream_key) END AS aggregate) k
 WHERE t.event_sourcing AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
