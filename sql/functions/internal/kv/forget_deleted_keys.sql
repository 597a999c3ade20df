-- forget_deleted_keys: removes keys of a bucket with their histories that were deleted, and not given a value since.
--
-- Arguments: _bucket_id;
--            _from, _upto  revisions: deletes behind the first, up to the second, are so old. The caller has the bucket's lock.
-- Returns:   the number of rows removed.
-- Errors:    none.
-- Tables:    kv_entries (written).
CREATE OR REPLACE FUNCTION pgcursus.forget_deleted_keys(_bucket_id bigint, _from bigint, _upto bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
SET enable_seqscan = off
SET enable_bitmapscan = off
SET enable_hashjoin = off
SET enable_mergejoin = off
AS $$
DECLARE
  _removed bigint;
BEGIN
  DELETE FROM kv_entries e
   USING kv_entries d
   WHERE d.bucket_id = _bucket_id AND d.revision > _from AND d.revision <= _upto AND d.operation = 1
     AND e.bucket_id = _bucket_id AND e.key = d.key
     AND NOT EXISTS (SELECT
                       FROM kv_entries n
                      WHERE n.bucket_id = _bucket_id AND n.key = d.key AND n.revision > d.revision);
  GET DIAGNOSTICS _removed = ROW_COUNT;
  RETURN _removed;
END
$$;
