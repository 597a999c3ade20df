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
  -- ORDER BY and OFFSET 0 force index lookups. A join that was planned for an empty table would read the whole bucket.
  DELETE FROM kv_entries e
   WHERE e.ctid = ANY (ARRAY(
           SELECT h.ctid
             FROM (SELECT r.key, r.revision
                     FROM kv_entries r
                    WHERE r.bucket_id = _bucket_id AND r.revision > _from AND r.revision <= _upto
                      AND r.operation = kv_operation('delete')
                    ORDER BY r.revision
                   OFFSET 0) d
            CROSS JOIN LATERAL (
               SELECT k.ctid, k.revision
                 FROM kv_entries k
                WHERE k.bucket_id = _bucket_id AND k.key = d.key
                ORDER BY k.key, k.revision
               OFFSET 0) h
            WHERE h.revision <> (SELECT t.revision FROM kv_tail(_bucket_id) t)
              AND NOT EXISTS (SELECT
                                FROM kv_entries n
                               WHERE n.bucket_id = _bucket_id AND n.key = d.key AND n.revision > d.revision
                              OFFSET 0)));
  GET DIAGNOSTICS _removed = ROW_COUNT;
  RETURN _removed;
END
$$;
