-- assess_storage_table: estimates the retained bytes of a closed storage table and decides its next state.
--
-- Arguments: _storage  the table's row in storage_tables;
--            _retention_delay  the time that retention needs to notice expired records.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written), and as storage_table_partitions().
--
-- Retained records are moved out in three cases: they are negligible; they fill at most half of the table and have not
-- shrunk for a quarter of its age, so retention is not about to remove them; or no table is empty and the newest
-- exceeds its share of the total size by at least their size. This avoids moving records that would soon expire, and
-- keeps the volume moved below the volume appended.
CREATE OR REPLACE FUNCTION pgcursus_internal.assess_storage_table(_storage pgcursus_internal.storage_tables, _retention_delay interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _now      timestamptz := clock_timestamp();
  _deadline timestamptz := _now + interval '20 ms';
  _step     record;
BEGIN
  LOOP
    SELECT count(*) AS partitions, max(p.log_id) AS log_id, sum(p.needed_bytes)::bigint AS needed_bytes,
           (array_agg(p.partition ORDER BY p.log_id DESC, p.partition DESC))[1] AS partition
      INTO _step
      FROM storage_table_partitions(_storage.table_number, _storage.log_id, _storage.partition) p;
    _storage.scanned_bytes := _storage.scanned_bytes + coalesce(_step.needed_bytes, 0);
    EXIT WHEN _step.partitions = 0 OR _storage.scanned_bytes > _storage.byte_count;
    _storage.log_id := _step.log_id;
    _storage.partition := _step.partition;
    IF clock_timestamp() > _deadline THEN
      PERFORM update_storage_table(_storage);
      RETURN;
    END IF;
  END LOOP;

  IF _storage.scanned_bytes <> _storage.needed_bytes THEN
    _storage.needed_since := _now;
  END IF;
  _storage.needed_bytes := _storage.scanned_bytes;
  _storage.due_at := _now;
  IF _storage.needed_bytes = 0 THEN
    _storage.state := 'expired';
  ELSIF _storage.needed_bytes <= greatest(_storage.byte_count / 64, newest_table_excess())
        OR _storage.needed_bytes <= _storage.byte_count / 2
           AND _storage.needed_since <= _now - greatest((_now - _storage.opened_at) / 4, _retention_delay) THEN
    _storage.state := 'moving';
  ELSE
    _storage.due_at := _now + least(greatest((_now - _storage.closed_at) / 16, interval '1 second'), interval '1 hour');
  END IF;
  _storage.scanned_bytes := 0;
  _storage.log_id := 0;
  _storage.partition := -1;
  PERFORM update_storage_table(_storage);
END
$$;
