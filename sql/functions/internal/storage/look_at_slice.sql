-- look_at_slice: estimates the retained bytes of a closed storage table and decides its next state.
--
-- Arguments: _slice  its row of storage_tables; _patience  the time that retention needs to notice expired records.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written), and as partitions_of_slice().
--
-- Retained records are moved out in three cases: they are negligible; they fill at most half of the table and have not
-- shrunk for a quarter of its age, so retention is not about to remove them; or no table is empty and the newest
-- exceeds its share by at least their size. This avoids moving records that would soon expire, and moves less than is
-- appended.
CREATE OR REPLACE FUNCTION pgcursus.look_at_slice(_slice pgcursus.storage_tables, _patience interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _now      timestamptz := clock_timestamp();
  _deadline timestamptz := _now + interval '20 ms';
  _step     record;
BEGIN
  LOOP
    SELECT count(*) AS partitions, max(p.log_id) AS log_id, sum(p.needed_bytes)::bigint AS needed_bytes,
           (array_agg(p.partition ORDER BY p.log_id DESC, p.partition DESC))[1] AS partition
      INTO _step
      FROM partitions_of_slice(_slice.slice, _slice.log_id, _slice.partition) p;
    _slice.scanned_bytes := _slice.scanned_bytes + coalesce(_step.needed_bytes, 0);
    EXIT WHEN _step.partitions = 0 OR _slice.scanned_bytes > _slice.byte_count;
    _slice.log_id := _step.log_id;
    _slice.partition := _step.partition;
    IF clock_timestamp() > _deadline THEN
      PERFORM store_slice(_slice);
      RETURN;
    END IF;
  END LOOP;

  IF _slice.scanned_bytes <> _slice.needed_bytes THEN
    _slice.needed_since := _now;
  END IF;
  _slice.needed_bytes := _slice.scanned_bytes;
  _slice.due_at := _now;
  IF _slice.needed_bytes = 0 THEN
    _slice.state := 'spent';
  ELSIF _slice.needed_bytes <= greatest(_slice.byte_count / 64, surplus_of_newest())
        OR _slice.needed_bytes <= _slice.byte_count / 2
           AND _slice.needed_since <= _now - greatest((_now - _slice.opened_at) / 4, _patience) THEN
    _slice.state := 'leaving';
  ELSE
    _slice.due_at := _now + least(greatest((_now - _slice.closed_at) / 16, interval '1 second'), interval '1 hour');
  END IF;
  _slice.scanned_bytes := 0;
  _slice.log_id := 0;
  _slice.partition := -1;
  PERFORM store_slice(_slice);
END
$$;
