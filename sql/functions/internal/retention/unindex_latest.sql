-- unindex_latest: removes records that retention is about to delete from the compaction index.
--
-- Arguments: _cleaner  the partition's cleaner state;
--            _from, _to  the range of base offsets to be deleted, excluding _to. No row exists below _from.
-- Returns:   the new state, for store_cleaner_state().
-- Errors:    none.
-- Tables:    record_batches (read), latest_keys, latest_producers (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.unindex_latest(
  _cleaner pgcursus_internal.cleaner_states, _from bigint, _to bigint)
RETURNS pgcursus_internal.cleaner_states
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _bytes bigint;
BEGIN
  IF _cleaner.indexed_offset IS NULL THEN
    RETURN _cleaner;
  END IF;
  -- Each key is looked up. A join would be a quadratic nested loop while the statistics show few keys.
  WITH gone AS (
    DELETE FROM latest_keys k
     WHERE k.ctid = ANY (ARRAY(
             SELECT (SELECT f.ctid
                       FROM latest_keys f
                      WHERE f.log_id = _cleaner.log_id AND f.partition = _cleaner.partition AND f.record_key = short_key(e.key))
               FROM record_batches b
              CROSS JOIN LATERAL unnest(b.keys) AS e (key)
              WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition
                AND b.base_offset >= _from AND b.base_offset < _to AND e.key IS NOT NULL))
       AND k.record_offset < _to
    RETURNING k.byte_count
  )
  SELECT coalesce(sum(g.byte_count), 0) INTO _bytes FROM gone g;
  _cleaner.latest_bytes := _cleaner.latest_bytes - _bytes;
  DELETE FROM latest_producers p
   USING (SELECT DISTINCT short_key(convert_to(i.producer_id, 'UTF8')) AS producer_key
            FROM record_batches b
           CROSS JOIN LATERAL unnest(coalesce(b.producer_ids, ARRAY[b.producer_id])) AS i (producer_id)
           WHERE b.log_id = _cleaner.log_id AND b.partition = _cleaner.partition
             AND b.base_offset >= _from AND b.base_offset < _to) r
   WHERE p.log_id = _cleaner.log_id AND p.partition = _cleaner.partition
     AND p.producer_key = r.producer_key AND p.record_offset < _to;
  RETURN _cleaner;
END
$$;
