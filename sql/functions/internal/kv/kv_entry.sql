-- kv_entry: returns the current entry of a key, given as short_key(); no row if the key is missing, deleted or expired.
--
-- Tables:    kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.kv_entry(_bucket_id bigint, _ttl interval, _key bytea)
RETURNS TABLE (revision bigint, created_at timestamptz, value bytea)
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT e.revision, e.created_at, e.value
    FROM (SELECT n.revision, n.created_at, n.value, n.operation
            FROM pgcursus_internal.kv_entries n
           WHERE n.bucket_id = _bucket_id AND n.key = _key
           ORDER BY n.revision DESC
           LIMIT 1) e
   WHERE e.operation = pgcursus_internal.kv_operation('put') AND (_ttl IS NULL OR e.created_at > statement_timestamp() - _ttl)
$$;
