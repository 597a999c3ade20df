-- changes_of_bucket: what has changed in a bucket since a revision, for those who watch it.
--
-- Arguments: _bucket_id;
--            _after      a revision;
--            _key        only of this key, in UTF-8; NULL: of any;
--            _max_bytes  it ends with the entry that goes beyond it.
-- Returns:   entries in the order of their revisions. A row without an operation comes last, with the revision up to which
--            nothing else has changed. It is a lower one than _after when a fail-over has lost changes.
-- Errors:    bucket_not_found.
-- Tables:    kv_buckets, kv_entries (read).
CREATE OR REPLACE FUNCTION pgcursus.changes_of_bucket(
  _bucket_id bigint, _after bigint, _key bytea, _max_bytes int)
RETURNS TABLE (revision bigint, created_at timestamptz, operation smallint, key bytea, value bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
AS $$
DECLARE
  _last  bigint;
  _bytes int := 0;
BEGIN
  IF NOT EXISTS (SELECT FROM kv_buckets b WHERE b.bucket_id = _bucket_id) THEN
    PERFORM refuse('bucket_not_found', jsonb_build_object('bucket', _bucket_id));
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
