-- empty_slice: truncates a released storage table, unless a snapshot may still need it or a transaction has locked it.
--
-- Arguments: _slice  its row of storage_tables, in state released.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    storage_tables (written), the storage table (truncated), and as lock_slice_guard().
--
-- The first attempt sets released_xid and released_at. Values restored from a dump may be in this server's future; they
-- are replaced, or truncation would wait until the server had caught up.
--
-- TRUNCATE waits for the brokers' running queries, and blocks new ones, up to the lock_timeout of recycle_slices(). It
-- is then retried later; pg_dump may hold its locks for hours.
CREATE OR REPLACE FUNCTION pgcursus.empty_slice(_slice pgcursus.storage_tables)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  _slice.released_xid := least(_slice.released_xid, pg_current_xact_id()::text::bigint);
  _slice.released_at := least(_slice.released_at, clock_timestamp());
  IF EXISTS (SELECT FROM old_snapshots(_slice)) THEN
    PERFORM put_off_slice(_slice, interval '1 second');
  ELSIF NOT lock_slice_guard() THEN
    PERFORM put_off_slice(_slice, interval '1 second');
  ELSE
    EXECUTE format('TRUNCATE ONLY record_batches_%s', _slice.slice);
    DELETE FROM storage_tables s WHERE s.slice = _slice.slice;
    INSERT INTO storage_tables (slice) VALUES (_slice.slice);
  END IF;
EXCEPTION WHEN lock_not_available THEN
  PERFORM put_off_slice(_slice, interval '5 seconds');
END
$$;
