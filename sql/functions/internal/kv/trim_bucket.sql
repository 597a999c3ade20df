-- trim_bucket: deletes purged entries, and entries beyond the history limit, of the keys changed in [_from, _upto].
--
-- Returns:   the number of rows deleted.
-- Tables:    kv_entries (written).
--
-- A purge entry is deleted too. The bucket's last entry is kept until a later step, because the next revision is
-- derived from it.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_bucket(_bucket_id bigint, _max_history int, _from bigint, _upto bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _removed bigint;
BEGIN
  WITH kept AS (
    SELECT k.key, greatest((SELECT e.revision
                              FROM kv_entries e
                             WHERE e.bucket_id = _bucket_id AND e.key = k.key AND e.revision <= _upto
                             ORDER BY e.revision DESC
                            OFFSET _max_history - 1
                             LIMIT 1),
                           (SELECT e.revision + 1
                              FROM kv_entries e
                             WHERE e.bucket_id = _bucket_id AND e.key = k.key AND e.revision <= _upto
                               AND e.operation = kv_operation('purge')
                             ORDER BY e.revision DESC
                             LIMIT 1)) AS from_revision
      FROM (SELECT DISTINCT e.key
              FROM kv_entries e
             WHERE e.bucket_id = _bucket_id AND e.revision >= _from AND e.revision <= _upto) k
  )
  DELETE FROM kv_entries e
   USING kept k
   WHERE e.bucket_id = _bucket_id AND e.key = k.key AND e.revision < k.from_revision
     AND e.revision < (SELECT t.revision FROM kv_tail(_bucket_id) t);
  GET DIAGNOSTICS _removed = ROW_COUNT;
  RETURN _removed;
END
$$;
