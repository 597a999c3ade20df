-- remove_delayed_records: deletes the next chunk of the delayed records of a removed log.
--
-- Arguments: _log_id; _after_id  where the previous chunk ended, initially 0.
-- Returns:   removed  the number of records deleted, 0 when finished; last_id  where this chunk ended.
-- Errors:    none.
-- Tables:    delayed_records, delayed_counts (written).
--
-- A record that is locked or not yet committed stays until it is due. The relay then drops it.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_delayed_records(
  _log_id bigint, _after_id bigint, OUT removed bigint, OUT last_id bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
BEGIN
  WITH deleted AS (
    DELETE FROM delayed_records d
     WHERE d.id = ANY (ARRAY(SELECT r.id
                               FROM delayed_records r
                              WHERE r.log_id = _log_id AND r.id > _after_id
                              ORDER BY r.id
                              LIMIT 500
                                FOR UPDATE SKIP LOCKED))
    RETURNING d.id
  )
  SELECT count(*), coalesce(max(d.id), 0) INTO removed, last_id FROM deleted d;
  IF removed = 0 THEN
    DELETE FROM delayed_counts c WHERE c.log_id = _log_id;
  END IF;
END
$$;
