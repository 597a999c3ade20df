-- remove_delayed_records: deletes the next chunk of the delayed records of a removed log.
--
-- Arguments: _log_id; _from  the due time in Unix seconds at which the previous chunk ended, initially 0.
-- Returns:   removed  the number of records deleted, 0 when finished; reached  where this chunk ended.
-- Errors:    none.
-- Tables:    delayed_records, delayed_counts (written).
--
-- A record that is locked stays until it is due, and the relay then drops it. For one that commits later, see
-- update_delayed_counts().
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_delayed_records(
  _log_id bigint, _from bigint, OUT removed bigint, OUT reached bigint)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
BEGIN
  WITH deleted AS (
    DELETE FROM delayed_records d
     WHERE d.id = ANY (ARRAY(SELECT r.id
                               FROM delayed_records r
                              WHERE r.log_id = _log_id AND r.deliver_at >= to_timestamp(_from)
                                AND r.partition >= 0  -- selects the index
                              ORDER BY r.deliver_at
                              LIMIT 500
                                FOR UPDATE SKIP LOCKED))
    RETURNING d.deliver_at
  )
  SELECT count(*), coalesce(floor(extract(epoch FROM max(d.deliver_at))), 0)::bigint INTO removed, reached FROM deleted d;
  IF removed = 0 THEN
    DELETE FROM delayed_counts c WHERE c.log_id = _log_id;
  END IF;
END
$$;
