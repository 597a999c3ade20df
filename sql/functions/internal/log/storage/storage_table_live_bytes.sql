-- storage_table_live_bytes: the space needed to move the retained records out of a storage table.
--
-- Arguments: _storage  the number of the storage table;
--            _limit  the size in bytes above which counting stops.
-- Returns:   bytes, approximately; NULL when they exceed _limit.
-- Errors:    none.
-- Tables:    the storage table (read), and as storage_table_partitions().
--
-- Unlike assess_storage_table() it counts rows, so it does not depend on retention having measured them.
CREATE OR REPLACE FUNCTION pgcursus_internal.storage_table_live_bytes(_storage int, _limit bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _row_overhead CONSTANT int := 160;  -- fixed columns and index entries
  _log_id       bigint := 0::bigint;
  _partition    int := -1;
  _target       record;
  _bytes        bigint;
  _total        bigint := 0::bigint;
BEGIN
  LOOP
    FOR _target IN SELECT p.* FROM storage_table_partitions(_storage, _log_id, _partition) p LOOP
      _log_id := _target.log_id;
      _partition := _target.partition;
      CONTINUE WHEN _target.needed_bytes = 0;
      EXECUTE format($sql$
        SELECT coalesce(sum(r.bytes), 0)
          FROM (SELECT $4::bigint + coalesce(pg_column_size(b.payloads), pg_column_size(b.packed))
                       + coalesce(pg_column_size(b.keys), 0)
                       + coalesce(pg_column_size(b.timestamps), 0) + coalesce(pg_column_size(b.headers), 0)
                       + coalesce(pg_column_size(b.metadata), 0) AS bytes
                  FROM %I b
                 WHERE b.log_id = $1 AND b.partition = $2 AND b.base_offset >= $3
                 LIMIT $5) r$sql$, format('record_batches_%s', _storage))
        INTO _bytes
        USING _log_id, _partition, _target.earliest, _row_overhead, _limit / _row_overhead + 1;
      _total := _total + _bytes;
      IF _total > _limit THEN
        RETURN NULL;
      END IF;
    END LOOP;
    EXIT WHEN NOT FOUND;
  END LOOP;
  RETURN _total;
END
$$;
