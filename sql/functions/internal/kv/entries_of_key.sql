-- entries_of_key: the history of a key, oldest first: its last puts and deletes, as many as its bucket keeps.
--
-- Arguments: _bucket     its name;
--            _key        in UTF-8;
--            _max_bytes  of the values: what goes beyond it is left out, the oldest first, but for the newest.
-- Returns:   a row each; operation is 0 for a put and 1 for a delete.
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus.entries_of_key(_bucket text, _key bytea, _max_bytes bigint)
RETURNS TABLE (revision bigint, created_at timestamptz, operation smallint, value bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
  _found kv_buckets := bucket_named(_bucket);
BEGIN
  RETURN QUERY
  SELECT h.revision, h.created_at, h.operation, h.value
    FROM (SELECT e.*, max(e.revision) FILTER (WHERE e.operation = 2) OVER () AS purged_revision,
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
