-- is_worth_emptying: whether the retained rows of a closed storage table should move, although space is not short.
--
-- Arguments: _storage  its row of storage_tables; _table_bytes  as maintain_storage_tables();
--            _retention_delay  the time that retention needs to notice expired records; _erasure_delay  max_erasure_delay_ms.
-- Returns:   true or false.
-- Errors:    none.
-- Tables:    storage_tables (read).
--
-- There are two reasons to copy rows. Either the table has lost at least a quarter of its size, so the copy is at most three
-- times what was removed. Or appends need the table. Its rows then go to a larger one, so this happens to them only a few times.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_worth_emptying(
  _storage pgcursus_internal.storage_tables, _table_bytes bigint, _retention_delay interval, _erasure_delay interval)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now    CONSTANT timestamptz := clock_timestamp();
  _age    CONSTANT interval := _now - _storage.opened_at;
  _closed record;
BEGIN
  SELECT sum(storage_table_size(s.table_number)) AS file_bytes, sum(s.needed_bytes) AS needed_bytes,
         count(s.lifetime) AS destinations, count(*) FILTER (WHERE s.lifetime = _storage.lifetime) AS of_this_kind
    INTO _closed
    FROM storage_tables s
   WHERE s.state = 'closed' AND s.needed_bytes IS NOT NULL;

  -- Rows that are about to expire should stay, unless waiting for that costs too much.
  IF _storage.needed_bytes <= _storage.byte_count * 2 / 3 THEN
    IF _storage.needed_bytes = _storage.permanent_bytes
       OR _storage.needed_since <= _now - greatest(_age / 4, _retention_delay)
       OR _storage.needed_bytes <= _storage.byte_count / 64 AND _age < interval '1 day'
       OR _storage.has_removed_rows AND _storage.clean_at < _now - _erasure_delay * 0.625 THEN  -- before erase_batches() begins
      RETURN true;
    END IF;
  END IF;
  -- With the newest table, the files are to stay below twice the retained data and two tables of the minimum size.
  IF _storage.needed_bytes <= _storage.byte_count * 3 / 4 AND _closed.file_bytes > _closed.needed_bytes * 1.6 + _table_bytes * 0.75 THEN
    RETURN true;
  END IF;

  IF _closed.destinations > 4 AND _closed.of_this_kind > 1 THEN
    RETURN true;
  END IF;
  -- Without an empty table, the newest keeps growing. The volume moved stays below the volume appended meanwhile.
  -- The only table of its kind stays, or its rows would be mixed with others and move again.
  IF _storage.table_number > 0 AND _closed.of_this_kind <> 1 AND next_storage_table() IS NULL THEN
    RETURN _storage.needed_bytes <= storage_table_size(newest_batches_table()) - rotation_size(_table_bytes);
  END IF;
  RETURN false;
END
$$;
