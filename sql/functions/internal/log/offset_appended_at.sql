-- offset_appended_at: the first offset appended at or after a time, found by binary search. Used by LIST_OFFSETS.
--
-- Arguments: _log_id, _partition; _earliest, _end  the range of offsets to search; _time  the append time to find.
-- Returns:   the offset; _end when nothing was appended since. In remote storage, it is the start of the record's block.
-- Errors:    none.
-- Tables:    partition_states, record_batches (read), and as remote_offset_appended_at().
CREATE OR REPLACE FUNCTION pgcursus_internal.offset_appended_at(
  _log_id bigint, _partition int, _earliest bigint, _end bigint, _time timestamptz)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _local  CONSTANT bigint := least(_end, greatest(_earliest, (
                               SELECT p.earliest_offset FROM partition_states p
                                WHERE p.log_id = _log_id AND p.partition = _partition)));
  _low    bigint := _local;
  _high   bigint := _end;
  _middle bigint;
  _batch  pg_catalog.record;
BEGIN
  WHILE _low < _high LOOP
    _middle := _low + (_high - _low) / 2;
    SELECT b.base_offset, b.last_offset, b.appended_at, b.append_delays, b.offset_deltas, b.record_count INTO _batch
      FROM record_batches b
     WHERE b.log_id = _log_id AND b.partition = _partition AND b.base_offset <= _middle
     ORDER BY b.base_offset DESC
     LIMIT 1;
    IF _batch.appended_at >= _time THEN
      _high := greatest(_batch.base_offset, _low);
    ELSIF append_time(_batch.appended_at, _batch.append_delays[_batch.record_count]) >= _time THEN
      _low := (SELECT least(greatest(_batch.base_offset + min(coalesce(r.offset_delta, r.n - 1)), _low), _high)
                 FROM unnest(_batch.append_delays, _batch.offset_deltas) WITH ORDINALITY AS r (delay, offset_delta, n)
                WHERE append_time(_batch.appended_at, r.delay) >= _time);
      EXIT;
    ELSE
      _low := least(greatest(_batch.last_offset, _middle) + 1, _high);
    END IF;
  END LOOP;
  IF _low = _local AND _earliest < _local THEN
    RETURN remote_offset_appended_at(_log_id, _partition, _earliest, _local, _time);
  END IF;
  RETURN _low;
END
$$;
