-- kv_tail: returns the revision and time of a bucket's last change, if any.
--
-- Tables:    kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_tail(_bucket_id bigint)
RETURNS TABLE (revision bigint, created_at timestamptz)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT e.revision, e.created_at
    FROM pgcursus_internal.kv_entries e
   WHERE e.bucket_id = _bucket_id
   ORDER BY e.revision DESC
   LIMIT 1
$$;
