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
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.kv_changes_as(pgcursus_internal.caller_ticket(), bucket, after, max_changes)
$$;
