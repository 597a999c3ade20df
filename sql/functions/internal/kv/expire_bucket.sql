-- expire_bucket: writes deletes for the keys whose current revision is in (_from, _upto], and returns their number.
--
-- Tables:    kv_entries, unnotified_writes (written).
--
-- The caller holds the bucket's lock.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_bucket(_bucket_id bigint, _from bigint, _upto bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _deleted bigint;
BEGIN
  INSERT INTO kv_entries (bucket_id, revision, created_at, operation, key, whole_key)
  SELECT _bucket_id, t.revision + row_number() OVER (ORDER BY e.revision), greatest(clock_timestamp(), t.created_at),
         kv_operation('delete'), e.key, e.whole_key
    FROM kv_entries e
   CROSS JOIN kv_tail(_bucket_id) t
   WHERE e.bucket_id = _bucket_id AND e.revision > _from AND e.revision <= _upto AND e.operation = kv_operation('put')
     AND NOT EXISTS (SELECT
                       FROM kv_entries n
                      WHERE n.bucket_id = _bucket_id AND n.key = e.key AND n.revision > e.revision
                     OFFSET 0);  -- one lookup for each entry
  GET DIAGNOSTICS _deleted = ROW_COUNT;
  PERFORM nextval('unnotified_writes') WHERE _deleted > 0;
  RETURN _deleted;
END
$$;
