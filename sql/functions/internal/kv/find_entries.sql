-- find_entries: looks up a batch of keys, in any buckets, in one snapshot.
--
-- Arguments: _max_bytes  the size limit per value. For a larger value only its size is returned.
-- Returns:   one row per key, in order; the entry's columns are NULL if the key does not exist.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.find_entries(_buckets text[], _keys bytea[], _max_bytes int)
RETURNS TABLE (has_bucket boolean, revision bigint, created_at timestamptz, byte_count int, value bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 10
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT b.name IS NOT NULL, e.revision, e.created_at, octet_length(e.value),
         CASE WHEN octet_length(e.value) <= _max_bytes THEN e.value END
    FROM unnest(_buckets, _keys) WITH ORDINALITY AS q (bucket, key, ordinal)
    LEFT JOIN kv_buckets b ON b.name = q.bucket
    LEFT JOIN LATERAL kv_entry(b.bucket_id, b.ttl, short_key(q.key)) e ON true
   ORDER BY q.ordinal;
END
$$;
