-- stream_event_rows: the retained events of all streams, with their index columns.
--
-- Internal; used by the functions that read streams. version and stream_key come from stream_versions, the event's
-- attributes from its batch.
CREATE OR REPLACE VIEW pgcursus_internal.stream_event_rows AS
SELECT v.log_id,
       v.stream_key,
       v.version,
       v.partition,
       v.record_offset,
       b.base_offset,
       b.appended_at,
       b.producer_id,
       b.producer_epoch,
       b.first_sequence + (v.record_offset - v.base_offset) AS sequence,
       b.payloads[i.i] AS payload,
       b.event_types[i.i] AS event_type,
       b.schema_versions[i.i] AS schema_version,
       b.aggregate_versions[i.i] AS aggregate_version,
       b.metadata[i.i] AS metadata,
       b.event_ids[i.i] AS event_id,
       b.payload_digests[i.i] AS payload_digest,
       pgcursus_internal.record_time(nullif(b.timestamps[i.i], -1), b.appended_at) AS unix_ms
  FROM pgcursus_internal.stream_versions v
 -- Not flattened. With statistics of a small log, a join could scan all of its batches for each event.
 CROSS JOIN LATERAL (
       SELECT r.*
         FROM pgcursus_internal.record_batches r
        WHERE r.log_id = v.log_id AND r.partition = v.partition AND r.base_offset = v.base_offset
       OFFSET 0) b
 CROSS JOIN LATERAL (SELECT pgcursus_internal.record_index(b.offset_deltas, v.record_offset - v.base_offset)) AS i (i);
