-- extend_active_segments: accounts for the new rows of several partitions, where they fit into the active segment.
--
-- Arguments: _targets  the partitions, which may repeat; _segment_bytes, _roll_ms  as measure_segments().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    partition_states (locked), cleaner_states (read, written), topic_definitions, record_batches (read).
--
-- Most partitions need nothing else from retention. It leaves to measure_segments() the partitions whose segment rolls,
-- and the rows after a partition's first 100. It skips locked partitions. A pass repeats the call for the partitions
-- that a step has not reached, so it does not read the rows of a segment that is too old to be extended.
CREATE OR REPLACE FUNCTION pgcursus_internal.extend_active_segments(
  _targets pgcursus_internal.retention_schedule[], _segment_bytes bigint, _roll_ms bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _locked partition_states[];
BEGIN
  -- A separate statement, so that the next one sees the cleaner states that the previous lock holders have written.
  _locked := ARRAY(
    SELECT l.state
      FROM (SELECT DISTINCT a.log_id, a.partition FROM unnest(_targets) a) w
     CROSS JOIN LATERAL (
           SELECT p AS state
             FROM partition_states p
            WHERE p.log_id = w.log_id AND p.partition = w.partition
              AND (SELECT b.base_offset
                     FROM record_batches b
                    WHERE b.log_id = w.log_id AND b.partition = w.partition
                    ORDER BY b.base_offset DESC
                    LIMIT 1) >= coalesce((SELECT u.measured_offset
                                            FROM cleaner_states u
                                           WHERE u.log_id = w.log_id AND u.partition = w.partition), p.earliest_offset)
              FOR NO KEY UPDATE SKIP LOCKED) l);
  IF _locked = '{}' THEN
    RETURN;
  END IF;

  INSERT INTO cleaner_states (
    log_id, partition, active_base, measured_offset, active_bytes, active_since, last_appended_at, timestamp_lead_ms,
    removed_offset)
  SELECT p.log_id, p.partition, s.base, n.end_offset, s.bytes, s.since, s.last_appended_at,
         greatest(0, n.lead_end_ms - date_part('epoch', s.last_appended_at) * 1000,
                  u.timestamp_lead_ms - date_part('epoch', s.last_appended_at - o.last_appended_at) * 1000),
         0
    FROM unnest(_locked) p
   CROSS JOIN LATERAL (SELECT d AS topic FROM topic_definitions d WHERE d.log_id = p.log_id LIMIT 1) t
    LEFT JOIN LATERAL (SELECT c.* FROM cleaner_states c WHERE c.log_id = p.log_id AND c.partition = p.partition LIMIT 1) u ON true
   CROSS JOIN LATERAL (SELECT CASE WHEN u.active_since IS NOT NULL THEN u.last_appended_at END AS last_appended_at) o
   CROSS JOIN LATERAL (
         SELECT max(r.last_offset) + 1 AS end_offset, sum(r.byte_count) AS bytes,
                (array_agg(r.appended_at))[1] AS first_appended_at, max(r.appended_at) AS last_appended_at,
                max(date_part('epoch', r.appended_at) * 1000 + r.lead_ms) AS lead_end_ms
           FROM (SELECT b.last_offset, b.byte_count, b.appended_at,
                        timestamp_lead(t.topic, b.timestamps, b.max_timestamp, b.appended_at) AS lead_ms
                   FROM record_batches b
                  WHERE b.log_id = p.log_id AND b.partition = p.partition
                    AND b.base_offset >= coalesce(u.measured_offset, p.earliest_offset)
                    AND (roll_time(t.topic, p.partition, u.active_base, u.active_since, _roll_ms) <= now()) IS NOT TRUE
                  ORDER BY b.base_offset
                  LIMIT 100) r) n
   CROSS JOIN LATERAL (
         SELECT coalesce(u.active_base, p.earliest_offset) AS base, coalesce(u.active_bytes, 0) + n.bytes AS bytes,
                coalesce(u.active_since, n.first_appended_at) AS since,
                greatest(o.last_appended_at, n.last_appended_at) AS last_appended_at) s
   WHERE s.bytes <= roll_bytes(t.topic, _segment_bytes)
     AND n.last_appended_at < roll_time(t.topic, p.partition, s.base, s.since, _roll_ms)
      ON CONFLICT (log_id, partition) DO UPDATE
     SET (measured_offset, active_bytes, active_since, last_appended_at, timestamp_lead_ms) =
         (excluded.measured_offset, excluded.active_bytes, excluded.active_since, excluded.last_appended_at,
          excluded.timestamp_lead_ms);
END
$$;
