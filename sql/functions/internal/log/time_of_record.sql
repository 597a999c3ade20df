-- time_of_record: the timestamp of the record at an offset, as record_time() defines it.
--
-- Arguments: _log_id, _partition, _offset.
-- Returns:   Unix milliseconds; NULL when there is no such record.
-- Errors:    none.
-- Tables:    record_batches (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.time_of_record(_log_id bigint, _partition int, _offset bigint)
RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT record_time(b.timestamps[b.n], append_time(b.appended_at, b.append_delays[b.n]))
    FROM (SELECT r.timestamps, r.appended_at, r.append_delays,
                 coalesce(array_position(r.offset_deltas, (_offset - r.base_offset)::int),
                          width_bucket((_offset - r.base_offset)::int, r.timestamp_starts),
                          (_offset - r.base_offset)::int + 1) AS n
            FROM record_batches r
           WHERE r.log_id = _log_id AND r.partition = _partition AND r.base_offset <= _offset
           ORDER BY r.base_offset DESC
           LIMIT 1) b
$$;
