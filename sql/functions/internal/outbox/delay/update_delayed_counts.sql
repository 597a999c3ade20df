-- update_delayed_counts: adds the oldest rows of delayed_count_changes to delayed_counts.
--
-- Arguments: none. The caller holds the relay's advisory lock.
-- Returns:   true if more changes may remain.
-- Errors:    none.
-- Tables:    delayed_count_changes, delayed_counts (written), topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.update_delayed_counts()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_changes CONSTANT int := 5000;
  _ids         CONSTANT bigint[] := ARRAY(SELECT d.id FROM delayed_count_changes d ORDER BY d.id LIMIT _max_changes);
BEGIN
  IF cardinality(_ids) = 0 THEN
    RETURN false;
  END IF;
  WITH changes AS (
    DELETE FROM delayed_count_changes d WHERE d.id = ANY (_ids) RETURNING d.log_id, d.change
  ), totals AS (
    SELECT s.log_id, coalesce(c.version, 0) AS version, coalesce(c.record_count, 0) + s.change AS record_count
      FROM (SELECT d.log_id, sum(d.change) AS change FROM changes d GROUP BY d.log_id) s
      JOIN topic_definitions t ON t.log_id = s.log_id
      LEFT JOIN LATERAL (
        SELECT o.version, o.record_count FROM delayed_counts o WHERE o.log_id = s.log_id ORDER BY o.version DESC LIMIT 1
      ) c ON true
  ), replaced AS (
    DELETE FROM delayed_counts c USING totals t WHERE c.log_id = t.log_id AND c.version = t.version
  )
  INSERT INTO delayed_counts (log_id, version, record_count)
  SELECT t.log_id, t.version + 1, t.record_count FROM totals t;
  RETURN cardinality(_ids) = _max_changes;
END
$$;
