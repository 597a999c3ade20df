-- remove_deleted_keys: removes the history of keys whose last change is a delete in (_from, _upto].
--
-- Returns:   the number of rows removed.
-- Tables:    kv_entries (written).
--
-- The bucket's last entry is kept, because the next revision is derived from it. The caller holds the bucket's lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_deleted_keys(_bucket_id bigint, _from bigint, _upto bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _removed bigint;
BEGIN
  DELETE FROM kv_entries e
   USING kv_entries d
   WHERE d.bucket_id = _bucket_id AND d.revision > _from AND d.revision <= _upto AND d.operation = kv_operation('delete')
     AND e.bucket_id = _bucket_id AND e.key = d.key
     AND e.revision <> (SELECT t.revision FROM kv_tail(_bucket_id) t)  -- with <, a plan may scan the whole bucket
     AND NOT EXISTS (SELECT
                       FROM kv_entries n
                      WHERE n.bucket_id = _bucket_id AND n.key = d.key AND n.revision > d.revision);
  GET DIAGNOSTICS _removed = ROW_COUNT;
  RETURN _removed;
END
$$;
