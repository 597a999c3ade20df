-- rotate_storage_table: rotates to an empty storage table if the newest one is large enough.
--
-- Arguments: _table_bytes  as maintain_storage_tables(); _force  rotate even if the newest table is below its share.
-- Returns:   true if it rotated.
-- Errors:    none.
-- Tables:    storage_tables (read, written), and as lock_storage_guard() and repoint_newest_batches().
--
-- The newest table grows until it has its share of the total size, so all tables end up about equally large, whatever
-- the write rate and retention. Replacing the view waits for running appends and blocks new ones, up to the
-- lock_timeout of maintain_storage_tables(). SQL sessions hold the view for longer, so they are locked out first.
CREATE OR REPLACE FUNCTION pgcursus_internal.rotate_storage_table(_table_bytes bigint, _force boolean DEFAULT false)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _shown  int := newest_batches_table();
  _newest storage_tables;
  _next   int;
BEGIN
  SELECT s.* INTO STRICT _newest FROM storage_tables s WHERE s.state = 'newest';
  _newest.byte_count := storage_table_size(_newest.table_number);
  IF _newest.table_number <> _shown THEN
    _next := _shown;
  ELSIF _newest.byte_count >= _table_bytes THEN
    SELECT min(s.table_number) FILTER (WHERE s.state = 'empty') INTO _next
      FROM storage_tables s
    HAVING _force OR _newest.byte_count * (count(*) - 1) >= sum(s.byte_count) + _newest.byte_count;
  END IF;
  IF _next IS NULL THEN
    RETURN false;
  END IF;
  -- Take the guard only if one of its holders also holds the view. pg_dump holds the guard, but does not prevent
  -- replacing the view.
  IF lock_holders('newest_batches') && lock_holders('batch_storage_guard') THEN
    IF NOT lock_storage_guard() THEN
      RETURN false;
    END IF;
  END IF;
  _newest.state := 'closed';
  _newest.closed_at := clock_timestamp();
  _newest.due_at := _newest.closed_at;
  _newest.needed_since := _newest.closed_at;
  PERFORM update_storage_table(_newest);
  UPDATE storage_tables s SET (state, opened_at) = ('newest', _newest.closed_at) WHERE s.table_number = _next;
  PERFORM repoint_newest_batches();
  RETURN true;
EXCEPTION WHEN lock_not_available THEN
  RETURN false;
END
$$;
