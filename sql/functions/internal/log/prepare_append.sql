-- prepare_append: the bookkeeping that precedes every INSERT into newest_batches.
--
-- Arguments: _log_id, _partition  a partition that the caller has locked;
--            _end_offset, _earliest_offset, _last_appended_at  from partition_tail();
--            _uses_reserve  the row may use the space of the disk reserve, because it ends a transaction.
-- Returns:   whether the new records are above the high watermark.
-- Errors:    data_corrupted if they could never be read; as fail_disk_full().
-- Tables:    unnotified_writes (written), and as record_epoch_end(), set_watermark() and schedule_retention().
CREATE OR REPLACE FUNCTION pgcursus_internal.prepare_append(
  _log_id bigint, _partition int, _end_offset bigint, _earliest_offset bigint, _last_appended_at timestamptz,
  _uses_reserve boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  IF NOT _uses_reserve AND to_regclass('pgcursus_internal.disk_reserve') IS NULL THEN
    PERFORM fail_disk_full();
  ELSIF _end_offset < _earliest_offset THEN
    RAISE EXCEPTION USING ERRCODE = 'data_corrupted',
      MESSAGE = format('cannot append to partition %s of topic "%s": end offset %s is below log start offset %s',
                       _partition, topic_of_log(_log_id), _end_offset, _earliest_offset),
      HINT = 'The partition''s row in pgcursus_internal.partition_states is inconsistent. '
             'Raise its end_offset to its earliest_offset.';
  ELSIF coalesce(current_setting('pgcursus.log_epoch', true), '') = '' THEN  -- not a broker; see check_log_epoch()
    PERFORM record_epoch_end(_log_id, _partition, _end_offset);
  END IF;
  IF coalesce(current_setting('pgcursus.busy_partition', true), '') = '' THEN  -- not an append connection, which notifies
    PERFORM nextval('pgcursus_internal.unnotified_writes');
  END IF;
  IF is_partition_idle(_last_appended_at, clock_timestamp()) THEN
    PERFORM schedule_retention(_log_id, _partition);
  END IF;
  IF current_setting('synchronous_standby_names') = '' THEN
    RETURN false;
  END IF;
  RETURN set_watermark(_log_id, _partition, _end_offset);
END
$$;
