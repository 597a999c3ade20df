-- postpone_truncation: postpones the truncation of a storage table, and reports the blockers every five minutes.
--
-- Arguments: _storage  its row of storage_tables, in state released; _pause  the minimum delay.
-- Returns:   nothing.
-- Errors:    a warning, which brokers log, because disk usage grows meanwhile.
-- Tables:    storage_tables (written).
--
-- Retries back off to one a minute: each leaves a dead row version that the same old snapshot keeps.
CREATE OR REPLACE FUNCTION pgcursus_internal.postpone_truncation(_storage pgcursus_internal.storage_tables, _pause interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now   CONSTANT timestamptz := clock_timestamp();
  _since CONSTANT timestamptz := coalesce(_storage.kept_since, _now);
  _next  CONSTANT timestamptz := _now + least(greatest(_pause, (_now - _since) / 16), interval '1 minute');
  _table CONSTANT regclass := storage_table(_storage.table_number);
BEGIN
  IF date_bin('5 minutes', _next, _since) > greatest(_storage.due_at, _since) THEN
    RAISE WARNING '% (%) cannot be truncated until these transactions end: %', _table, pg_size_pretty(_storage.byte_count),
      truncation_blockers(_storage);
  END IF;
  UPDATE storage_tables s
     SET (due_at, kept_since, released_xid, released_at) = (_next, _since, _storage.released_xid, _storage.released_at)
   WHERE s.table_number = _storage.table_number;
END
$$;
