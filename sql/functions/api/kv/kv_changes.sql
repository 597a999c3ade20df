-- kv_changes: lists the changes to a bucket after a revision.
--
-- Arguments: bucket;
--            after        the last revision that the caller has seen; 0: from the beginning;
--            max_changes  the maximum number of rows; NULL: no limit.
-- Returns:   one row per change, in revision order. operation is put or delete. Each key has at least its last change,
--            and earlier ones within the bucket's history limit. Purges, and deletes older than the bucket's TTL, are
--            removed after a minute.
-- Example:   SELECT revision, key, pgcursus.text_of(value) FROM pgcursus.kv_changes('settings', after => 41);
-- Errors:    as kv_get(); invalid_parameter_value if after is beyond the bucket's last revision.
-- Tables:    kv_buckets, kv_entries (read).
--
-- Writers lock the bucket, so revisions become visible in order.
CREATE OR REPLACE FUNCTION pgcursus.kv_changes(bucket text, after bigint DEFAULT 0, max_changes bigint DEFAULT NULL)
RETURNS TABLE (revision bigint, key text, operation text, value bytea, created_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
  _found kv_buckets := bucket_for_role(kv_changes.bucket, 'read');
  _last  CONSTANT bigint := coalesce((SELECT t.revision FROM kv_tail(_found.bucket_id) t), 0);
BEGIN
  IF kv_changes.after > _last THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('revision %s is beyond the last revision of bucket "%s" (%s)', kv_changes.after, _found.name, _last),
      HINT = 'If the bucket was created again or restored, read it from revision 0.';
  END IF;
  RETURN QUERY
  SELECT e.revision, convert_from(coalesce(e.whole_key, e.key), 'UTF8'),
         CASE e.operation WHEN 0 THEN 'put' ELSE 'delete' END, e.value, e.created_at
    FROM kv_entries e
   WHERE e.bucket_id = _found.bucket_id AND e.revision > kv_changes.after
   ORDER BY e.revision
   LIMIT kv_changes.max_changes;
END
$$;
