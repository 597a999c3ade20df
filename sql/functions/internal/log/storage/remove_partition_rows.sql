-- remove_partition_rows: deletes the next chunk of metadata rows of a removed log's partition.
--
-- Arguments: _log_id, _partition.
-- Returns:   rows deleted and objects retired, up to about 500 per table; 0 when finished.
-- Errors:    none.
-- Tables:    producer_states, latest_keys, latest_producers, log_segments, cleaner_states, queue_positions,
--            queue_deliveries, nack_retries, stable_offset_floors, retention_schedule, log_epoch_ends, high_watermarks,
--            queue_holds, redriven_records, redrive_progress, lost_offsets, record_ids, job_outcomes, dropped_records,
--            queue_changes, remote_objects (written).
--
-- A chunk is a range of keys. With IN, stale statistics could make a plan rescan the subquery for each row.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_partition_rows(_log_id bigint, _partition int)
RETURNS bigint
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  WITH producers AS (
    DELETE FROM producer_states p
     WHERE p.log_id = _log_id AND p.partition = _partition
       AND p.producer_id <= (
             SELECT * FROM (SELECT s.producer_id
                              FROM producer_states s
                             WHERE s.log_id = _log_id AND s.partition = _partition
                             ORDER BY s.producer_id
                             LIMIT 500) s
              ORDER BY s.producer_id DESC LIMIT 1)
    RETURNING 1
  ), keys AS (
    DELETE FROM latest_keys k
     WHERE k.log_id = _log_id AND k.partition = _partition
       AND k.record_key <= (
             SELECT * FROM (SELECT s.record_key
                              FROM latest_keys s
                             WHERE s.log_id = _log_id AND s.partition = _partition
                             ORDER BY s.record_key
                             LIMIT 500) s
              ORDER BY s.record_key DESC LIMIT 1)
    RETURNING 1
  ), anchors AS (
    DELETE FROM latest_producers l
     WHERE l.log_id = _log_id AND l.partition = _partition
       AND l.producer_key <= (
             SELECT * FROM (SELECT s.producer_key
                              FROM latest_producers s
                             WHERE s.log_id = _log_id AND s.partition = _partition
                             ORDER BY s.producer_key
                             LIMIT 500) s
              ORDER BY s.producer_key DESC LIMIT 1)
    RETURNING 1
  ), segments AS (
    DELETE FROM log_segments g
     WHERE g.log_id = _log_id AND g.partition = _partition
       AND g.base_offset <= (
             SELECT * FROM (SELECT s.base_offset
                              FROM log_segments s
                             WHERE s.log_id = _log_id AND s.partition = _partition
                             ORDER BY s.base_offset
                             LIMIT 500) s
              ORDER BY s.base_offset DESC LIMIT 1)
    RETURNING 1
  ), cleaner AS (
    DELETE FROM cleaner_states u
     WHERE u.log_id = _log_id AND u.partition = _partition
    RETURNING 1
  ), schedule AS (
    DELETE FROM retention_schedule a
     WHERE a.log_id = _log_id AND a.partition = _partition
    RETURNING 1
  ), floors AS (
    DELETE FROM stable_offset_floors f
     WHERE f.log_id = _log_id AND f.partition = _partition
    RETURNING 1
  ), epoch_ends AS (
    DELETE FROM log_epoch_ends e
     WHERE e.log_id = _log_id AND e.partition = _partition
    RETURNING 1
  ), watermarks AS (
    DELETE FROM high_watermarks w
     WHERE w.log_id = _log_id AND w.partition = _partition
    RETURNING 1
  ), positions AS (
    DELETE FROM queue_positions q
     WHERE q.log_id = _log_id AND q.partition = _partition
       AND (q.group_id, q.version) <= (
             SELECT * FROM (SELECT s.group_id, s.version
                              FROM queue_positions s
                             WHERE s.log_id = _log_id AND s.partition = _partition
                             ORDER BY s.group_id, s.version
                             LIMIT 500) s
              ORDER BY s.group_id DESC, s.version DESC LIMIT 1)
    RETURNING 1
  ), deliveries AS (
    DELETE FROM queue_deliveries d
     WHERE d.log_id = _log_id AND d.partition = _partition
       AND (d.group_id, d.first_offset) <= (
             SELECT * FROM (SELECT s.group_id, s.first_offset
                              FROM queue_deliveries s
                             WHERE s.log_id = _log_id AND s.partition = _partition
                             ORDER BY s.group_id, s.first_offset
                             LIMIT 500) s
              ORDER BY s.group_id DESC, s.first_offset DESC LIMIT 1)
    RETURNING 1
  ), changes AS (
    DELETE FROM queue_changes c
     WHERE c.ctid = ANY (ARRAY(SELECT s.ctid FROM queue_changes s WHERE s.log_id = _log_id AND s.partition = _partition LIMIT 500))
    RETURNING 1
  ), ids AS (
    DELETE FROM record_ids i
     WHERE i.ctid = ANY (ARRAY(SELECT s.ctid FROM record_ids s WHERE s.log_id = _log_id AND s.partition = _partition LIMIT 500))
    RETURNING 1
  ), outcomes AS (
    DELETE FROM job_outcomes o
     WHERE o.ctid = ANY (ARRAY(SELECT s.ctid FROM job_outcomes s WHERE s.log_id = _log_id LIMIT 500))
    RETURNING 1
  ), dropped AS (
    DELETE FROM dropped_records d
     WHERE d.ctid = ANY (ARRAY(SELECT s.ctid FROM dropped_records s WHERE s.log_id = _log_id AND _partition = 0 LIMIT 500))
    RETURNING 1
  ), objects AS (
    UPDATE remote_objects o SET (state, retired_at, blocks) = ('retired', clock_timestamp(), NULL)
     WHERE o.ctid = ANY (ARRAY(SELECT s.ctid FROM remote_objects s
                                WHERE s.log_id = _log_id AND s.partition = _partition AND s.state = 'stored' LIMIT 500))
    RETURNING 1
  ), holds AS (
    DELETE FROM queue_holds h
     WHERE h.log_id = _log_id AND h.partition = _partition
    RETURNING 1
  ), lost AS (
    DELETE FROM lost_offsets l
     WHERE l.log_id = _log_id AND l.partition = _partition
    RETURNING 1
  ), redriven AS (
    DELETE FROM redriven_records r
     WHERE r.log_id = _log_id AND r.partition = _partition
       AND (r.group_id, r.record_offset) <= (
             SELECT * FROM (SELECT s.group_id, s.record_offset
                              FROM redriven_records s
                             WHERE s.log_id = _log_id AND s.partition = _partition
                             ORDER BY s.group_id, s.record_offset
                             LIMIT 500) s
              ORDER BY s.group_id DESC, s.record_offset DESC LIMIT 1)
    RETURNING 1
  ), redrives AS (
    DELETE FROM redrive_progress p
     WHERE p.log_id = _log_id AND _partition = 0
    RETURNING 1
  ), nacks AS (
    DELETE FROM nack_retries n
     WHERE n.log_id = _log_id AND n.partition = _partition
       AND n.record_offset <= (
             SELECT * FROM (SELECT s.record_offset
                              FROM nack_retries s
                             WHERE s.log_id = _log_id AND s.partition = _partition
                             ORDER BY s.record_offset
                             LIMIT 500) s
              ORDER BY s.record_offset DESC LIMIT 1)
    RETURNING 1
  )
  SELECT (SELECT count(*) FROM producers) + (SELECT count(*) FROM keys) + (SELECT count(*) FROM anchors)
         + (SELECT count(*) FROM segments) + (SELECT count(*) FROM cleaner) + (SELECT count(*) FROM positions)
         + (SELECT count(*) FROM deliveries) + (SELECT count(*) FROM nacks) + (SELECT count(*) FROM floors)
         + (SELECT count(*) FROM schedule) + (SELECT count(*) FROM epoch_ends) + (SELECT count(*) FROM watermarks)
         + (SELECT count(*) FROM holds) + (SELECT count(*) FROM redriven) + (SELECT count(*) FROM redrives)
         + (SELECT count(*) FROM lost) + (SELECT count(*) FROM ids) + (SELECT count(*) FROM outcomes)
         + (SELECT count(*) FROM dropped) + (SELECT count(*) FROM objects) + (SELECT count(*) FROM changes)
$$;
