-- changes_of_bucket: returns a bucket's changes after a revision, for watchers.
--
-- Arguments: _key        return only the changes of this UTF-8 key; NULL: all keys;
--            _max_bytes  the size limit. The result ends with the entry that exceeds it.
-- Returns:   entries in revision order. A complete result ends with an extra row that has no operation and holds the
--            bucket's last revision. That revision is below _after if a failover lost changes.
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.changes_of_bucket(
  _bucket_id bigint, _after bigint, _key bytea, _max_bytes int)
RETURNS TABLE (revision bigint, created_at timestamptz, operation smallint, key bytea, value bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _last  bigint;
  _bytes int := 0;
BEGIN
  IF NOT EXISTS (SELECT FROM kv_buckets b WHERE b.bucket_id = _bucket_id) THEN
    PERFORM raise_error('bucket_not_found', jsonb_build_object('bucket', _bucket_id));
  END IF;
  SELECT t.revision INTO _last FROM kv_tail(_bucket_id) t;
  FOR revision, created_at, operation, key, value IN
    SELECT e.revision, e.created_at, e.operation, coalesce(e.whole_key, e.key), e.value
      FROM kv_entries e
     WHERE e.bucket_id = _bucket_id AND e.revision > _after AND e.revision <= _last
       AND (_key IS NULL OR e.key = short_key(_key))
     ORDER BY e.revision
  LOOP
    RETURN NEXT;
    _bytes := _bytes + 50 + octet_length(key) + coalesce(octet_length(value), 0);
    IF _bytes > _max_bytes THEN
      RETURN;
    END IF;
  END LOOP;
  RETURN QUERY SELECT coalesce(_last, 0), NULL::timestamptz, NULL::smallint, NULL::bytea, NULL::bytea;
END
$$;
