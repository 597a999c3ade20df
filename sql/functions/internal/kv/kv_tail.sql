-- kv_tail: the last change of a bucket.
--
-- Arguments: _bucket_id.
-- Returns:   its revision and its time; no row for a bucket that never had one.
-- Errors:    none.
-- Tables:    kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus.kv_tail(_bucket_id bigint)
RETURNS TABLE (revision bigint, created_at timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT e.revision, e.created_at
    FROM pgcursus.kv_entries e
   WHERE e.bucket_id = _bucket_id
   ORDER BY e.revision DESC
   LIMIT 1
$$;
