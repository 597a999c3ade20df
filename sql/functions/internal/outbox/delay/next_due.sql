-- next_due: finds the first delayed record or schedule from a floor on, even if it is locked.
--
-- Arguments: _from  the floor; _until  where the search ends.
-- Returns:   one row: due_at, and the record's id or 0 for a schedule. If there is neither, due_at is _until.
-- Tables:    delayed_records, schedule_definitions (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_due(_from pgcursus_internal.delivery_progress, _until timestamptz)
RETURNS TABLE (due_at timestamptz, id bigint)
LANGUAGE sql STABLE ROWS 1
AS $$
  (SELECT r.deliver_at, r.id
     FROM pgcursus_internal.delayed_records r
    WHERE (r.deliver_at, r.id) >= ((_from).floor_at, (_from).floor_id) AND r.deliver_at < _until
      AND r.byte_count >= 0  -- selects the index
    ORDER BY r.deliver_at, r.id
    LIMIT 1)
   UNION ALL
  (SELECT s.due_at, 0
     FROM pgcursus_internal.schedule_definitions s
    WHERE s.due_at >= (_from).floor_at AND s.due_at < _until
    ORDER BY s.due_at
    LIMIT 1)
   UNION ALL
  SELECT _until, 0
   ORDER BY 1, 2
   LIMIT 1
$$;
