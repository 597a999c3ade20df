-- find_entries: what keys of any buckets have, of one snapshot.
--
-- Arguments: _buckets, _keys  arrays of one length: names, and keys in UTF-8;
--            _max_bytes       longer values are not shown, only how long they are.
-- Returns:   a row each, in order: whether there is such a bucket, and the entry; NULL where the key has none.
-- Errors:    none.
-- Tables:    kv_buckets, kv_entries (read).
--
-- One query for all clients of a node that ask at the same time.
CREATE OR REPLACE FUNCTION pgcursus.find_entries(_buckets text[], _keys bytea[], _max_bytes int)
RETURNS TABLE (has_bucket boolean, revision bigint, created_at timestamptz, byte_count int, value bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 10
SET search_path = pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
BEGIN
  RETURN QUERY
  SELECT b.name IS NOT NULL, e.revision, e.created_at, octet_length(e.value),
         CASE WHEN octet_length(e.value) <= _max_bytes THEN e.value END
    FROM unnest(_buckets, _keys) WITH ORDINALITY AS q (bucket, key, place)
    LEFT JOIN kv_buckets b ON b.name = q.bucket
    LEFT JOIN LATERAL kv_entry(b.bucket_id, b.ttl, short_key(q.key)) e ON true
   ORDER BY q.place;
END
$$;
