-- kv_changes: what has changed in a bucket since a revision.
--
-- Arguments: bucket;
--            after        the last revision that the caller has seen; 0: begin with all that there is;
--            max_changes  at most this many; NULL: all.
-- Returns:   a row a change, in order of revision; operation is put or delete, which has no value. Of each key there is the
--            last change at least, and the ones before it as far as its history goes. What was purged, and what has been
--            deleted for as long as the bucket's time to live, is forgotten after a minute.
-- Example:   SELECT revision, key, pgcursus.text_of(value) FROM pgcursus.kv_changes('settings', after => 41);
-- Errors:    as kv_get().
-- Tables:    kv_buckets, kv_entries (read).
--
-- A bucket is locked while it is changed, so no revision appears below one that could be seen before.
CREATE OR REPLACE FUNCTION pgcursus.kv_changes(bucket text, after bigint DEFAULT 0, max_changes bigint DEFAULT NULL)
RETURNS TABLE (revision bigint, key text, operation text, value bytea, created_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
  _found kv_buckets := bucket_for_role(kv_changes.bucket, 'read');
BEGIN
  RETURN QUERY
  SELECT e.revision, convert_from(coalesce(e.whole_key, e.key), 'UTF8'),
         CASE e.operation WHEN 0 THEN 'put' ELSE 'delete' END, e.value, e.created_at
    FROM kv_entries e
   WHERE e.bucket_id = _found.bucket_id AND e.revision > kv_changes.after
   ORDER BY e.revision
   LIMIT kv_changes.max_changes;
END
$$;
