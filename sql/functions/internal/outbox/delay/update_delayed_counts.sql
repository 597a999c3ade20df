-- update_delayed_counts: consumes the oldest rows of delayed_count_changes: adds them to delayed_counts, and lowers the floor.
--
-- Arguments: progress  from delivery_position(). The caller holds the relay's advisory lock, and stores the result.
-- Returns:   progress  with the new horizon and floor; change_count  the number of rows consumed.
-- Errors:    none.
-- Tables:    delayed_count_changes, delayed_counts, removed_logs (written), topic_definitions (read).
--
-- A record can commit after its topic was deleted or truncated. The removal of that log is then repeated.
CREATE OR REPLACE FUNCTION pgcursus_internal.update_delayed_counts(
  INOUT progress pgcursus_internal.delivery_progress, OUT change_count int)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_changes CONSTANT int := 5000;
  _found       record;
  _horizon     commit_horizon;
BEGIN
  SELECT (SELECT h FROM current_commit_horizon() h) AS horizon, array_agg(c.id) AS ids, max(c.xid) AS last_xid,
         min(c.due_at) AS due_at
    INTO _found
    FROM uncounted_delayed_changes(progress.horizon, _max_changes) c;
  change_count := coalesce(cardinality(_found.ids), 0);
  _horizon := _found.horizon;
  IF change_count = _max_changes THEN  -- the last transaction and later ones may have more
    _horizon.next_xid := least(_horizon.next_xid, _found.last_xid);
  END IF;
  progress.horizon := _horizon;
  IF change_count = 0 THEN
    RETURN;
  ELSIF _found.due_at <= progress.floor_at THEN
    progress.floor_at := _found.due_at;
    progress.floor_id := 0;
  END IF;
  WITH changes AS (
    DELETE FROM delayed_count_changes d WHERE d.id = ANY (_found.ids) RETURNING d.log_id, d.change
  ), totals AS (
    SELECT s.log_id, coalesce(c.version, 0) AS version, coalesce(c.record_count, 0) + s.change AS record_count
      FROM (SELECT d.log_id, sum(d.change) AS change FROM changes d GROUP BY d.log_id) s
      JOIN topic_definitions t ON t.log_id = s.log_id
      LEFT JOIN LATERAL (
        SELECT o.version, o.record_count FROM delayed_counts o WHERE o.log_id = s.log_id ORDER BY o.version DESC LIMIT 1
      ) c ON true
  ), removed AS (
    INSERT INTO removed_logs AS r (log_id, stage, partition_count)
    SELECT DISTINCT d.log_id, 'delayed', 0
      FROM changes d
     WHERE d.change > 0 AND NOT EXISTS (SELECT FROM topic_definitions t WHERE t.log_id = d.log_id)
        ON CONFLICT (log_id) DO UPDATE SET (stage, position, row_key) = ('delayed', 0, NULL)
     WHERE r.stage IN ('delayed', 'states', 'rows')
  ), replaced AS (
    DELETE FROM delayed_counts c USING totals t WHERE c.log_id = t.log_id AND c.version = t.version
  )
  INSERT INTO delayed_counts (log_id, version, record_count)
  SELECT t.log_id, t.version + 1, t.record_count FROM totals t;
END
$$;
