-- reschedule_retention: reschedules the retention check of a partition.
--
-- Arguments: _log_id, _partition;
--            _planned  the scheduled times that the caller has seen. Entries added since are kept;
--            _due_at   the time that replaces them; NULL: none.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    retention_schedule (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.reschedule_retention(
  _log_id bigint, _partition int, _planned timestamptz[], _due_at timestamptz)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  DELETE FROM retention_schedule a
   WHERE a.log_id = _log_id AND a.partition = _partition AND a.due_at = ANY (array_remove(_planned, _due_at));
  IF _due_at IS NOT NULL THEN
    INSERT INTO retention_schedule (log_id, partition, due_at) VALUES (_log_id, _partition, _due_at) ON CONFLICT DO NOTHING;
  END IF;
END
$$;
