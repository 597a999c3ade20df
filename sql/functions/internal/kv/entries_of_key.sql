-- entries_of_key: returns the retained history of a key, oldest first.
--
-- Arguments: _max_bytes  the maximum total size of the values. Older entries are omitted to fit; the newest is always
--            returned.
-- Returns:   operation is the kv_operation() of a put or a delete.
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.entries_of_key(_bucket text, _key bytea, _max_bytes bigint)
RETURNS TABLE (revision bigint, created_at timestamptz, operation smallint, value bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _found pgcursus_internal.kv_buckets := bucket_named(_bucket);
BEGIN
  RETURN QUERY
  SELECT h.revision, h.created_at, h.operation, h.value
    FROM (SELECT e.*, max(e.revision) FILTER (WHERE e.operation = kv_operation('purge')) OVER () AS purged_revision,
                 coalesce(sum(octet_length(e.value)) OVER (ORDER BY e.revision DESC), 0)
                   - coalesce(octet_length(e.value), 0) AS bytes_after
            FROM (SELECT n.revision, n.created_at, n.operation, n.value
                    FROM kv_entries n
                   WHERE n.bucket_id = _found.bucket_id AND n.key = short_key(_key)
                   ORDER BY n.revision DESC
                   LIMIT _found.max_history) e) h
   WHERE h.revision > coalesce(h.purged_revision, 0) AND h.bytes_after <= _max_bytes
   ORDER BY h.revision;
END
$$;
