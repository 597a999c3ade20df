-- schedule_retention: schedules a partition for the next retention pass.
--
-- Arguments: _log_id, _partition.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    retention_schedule (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.schedule_retention(_log_id bigint, _partition int)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  INSERT INTO retention_schedule (log_id, partition, due_at)
  VALUES (_log_id, _partition, clock_timestamp())
      ON CONFLICT DO NOTHING;
END
$$;
