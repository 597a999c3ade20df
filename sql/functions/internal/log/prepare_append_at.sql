-- prepare_append_at: locks a partition for a row at a given offset, and does the bookkeeping of an append.
--
-- Arguments: _log_id, _partition; _base_offset  of the row, at or after the log end offset;
--            _time  the original append time; NULL: that of the previous row.
-- Returns:   appended_at  for the row: _time, but neither in the future nor before the previous row, because lookups
--              by append time and retention rely on that order;
--            peak_timestamp  as partition_tail().
-- Errors:    invalid_parameter_value if the partition does not exist or the offset is in use; as fail_disk_full().
-- Tables:    record_batches (read), retention_schedule (written), and as record_epoch_end() and set_watermark().
CREATE OR REPLACE FUNCTION pgcursus_internal.prepare_append_at(
  _log_id bigint, _partition int, _base_offset bigint, _time timestamptz,
  OUT appended_at timestamptz, OUT peak_timestamp bigint)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
-- The penalty on sequential scans would otherwise make PostgreSQL compile the queries of record_epoch_end().
SET jit = off
AS $$
DECLARE
  _end     bigint;
  _last_at timestamptz;
BEGIN
  PERFORM pg_advisory_xact_lock(partition_lock_key(_log_id, _partition));
  SELECT t.end_offset, t.peak_timestamp INTO _end, peak_timestamp FROM partition_tail(_log_id, _partition) t;
  IF (_base_offset >= _end) IS NOT TRUE THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('cannot append at offset %s to partition %s of topic "%s": %s', _base_offset, _partition,
                       topic_of_log(_log_id), coalesce('its log end offset is ' || _end, 'it does not exist'));
  END IF;
  IF to_regclass('pgcursus_internal.disk_reserve') IS NULL THEN
    PERFORM fail_disk_full();
  END IF;
  PERFORM record_epoch_end(_log_id, _partition, _end);
  IF current_setting('synchronous_standby_names') <> '' THEN
    PERFORM set_watermark(_log_id, _partition, _end);
  END IF;
  SELECT a.appended_at INTO _last_at FROM append_time_at(_log_id, _partition, _end) a;
  IF is_partition_idle(_last_at, clock_timestamp()) THEN
    PERFORM schedule_retention(_log_id, _partition);
  END IF;
  appended_at := least(greatest(_time, _last_at), clock_timestamp());
END
$$;
