-- nack_record: counts a processing failure of a record, across all groups, and dead-letters it after _max_count
-- retries.
--
-- Arguments: _suffix, _headers  as in copy_dead_letters().
-- Returns:   is_routed    whether it was dead-lettered, which resets the count;
--            retry_count  the number of failures so far.
-- Errors:    PC001 offset_out_of_range {offset} if the record does not exist; as copy_dead_letters().
-- Tables:    nack_retries (written), and as copy_dead_letters().
--
-- The count also resets after five minutes without a failure.
CREATE OR REPLACE FUNCTION pgcursus_internal.nack_record(
  _log_id bigint, _partition int, _offset bigint, _max_count int, _suffix text, _headers bytea,
  OUT is_routed boolean, OUT retry_count int)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _forgotten timestamptz := clock_timestamp() - interval '5 minutes';
BEGIN
  PERFORM
     FROM partition_states p
    WHERE p.log_id = _log_id AND p.partition = _partition
      AND _offset >= p.earliest_offset AND _offset < partition_end(_log_id, _partition);
  IF NOT FOUND OR isempty((visible_offsets(_log_id, _partition, _offset, _offset + 1, 1, 1)).offsets) THEN
    PERFORM raise_error('offset_out_of_range', jsonb_build_object('offset', _offset));
  END IF;

  DELETE FROM nack_retries n
   WHERE (n.log_id, n.partition, n.record_offset) IN (SELECT o.log_id, o.partition, o.record_offset
                                                        FROM nack_retries o
                                                       WHERE o.nacked_at < _forgotten
                                                       ORDER BY o.nacked_at
                                                       LIMIT 100
                                                         FOR UPDATE SKIP LOCKED);
  INSERT INTO nack_retries AS n (log_id, partition, record_offset, count)
  VALUES (_log_id, _partition, _offset, 1)
      ON CONFLICT (log_id, partition, record_offset)
      DO UPDATE SET count = CASE WHEN n.nacked_at < _forgotten THEN 1 ELSE n.count + 1 END,
                    nacked_at = clock_timestamp()
  RETURNING n.count INTO retry_count;
  is_routed := retry_count > _max_count;
  IF is_routed THEN
    PERFORM set_config('pgcursus.ends_soon', 'on', true);
    DELETE FROM nack_retries n
     WHERE n.log_id = _log_id AND n.partition = _partition AND n.record_offset = _offset;
    PERFORM copy_dead_letters(_log_id, _partition, int8multirange(int8range(_offset, _offset + 1)), _suffix, _headers);
    retry_count := 0;
  END IF;
END
$$;
