-- list_keys: lists a bucket's live keys in bytewise order, up to about _max_bytes.
--
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_keys(_bucket text, _max_bytes bigint)
RETURNS SETOF bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found pgcursus_internal.kv_buckets := bucket_named(_bucket);
BEGIN
  RETURN QUERY
  SELECT l.key
    FROM (SELECT k.key, sum(octet_length(k.key) + 2) OVER (ORDER BY k.key) - octet_length(k.key) - 2 AS bytes_before
            FROM (SELECT DISTINCT ON (e.key) coalesce(e.whole_key, e.key) AS key, e.operation, e.created_at
                    FROM kv_entries e
                   WHERE e.bucket_id = _found.bucket_id
                   ORDER BY e.key, e.revision DESC) k
           WHERE k.operation = kv_operation('put')
             AND (_found.ttl IS NULL OR k.created_at > statement_timestamp() - _found.ttl)) l
   WHERE l.bytes_before <= _max_bytes
   ORDER BY l.key;
END
$$;
