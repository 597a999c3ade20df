-- The removal of a log keeps its position in every table.
ALTER TABLE pgcursus_internal.removed_logs
  ADD COLUMN row_key jsonb,
  DROP CONSTRAINT removed_logs_stage_check,
  ADD CONSTRAINT removed_logs_stage_check CHECK (stage IN ('records', 'versions', 'snapshots', 'delayed', 'states', 'rows'));
UPDATE pgcursus_internal.removed_logs SET position = 0 WHERE stage = 'states' AND position <> 0;

COMMENT ON COLUMN pgcursus_internal.removed_logs.position IS 'Progress: offset, stream version, due time or number of a table.';
COMMENT ON COLUMN pgcursus_internal.removed_logs.row_key IS 'Progress: primary key in that table; see remove_log_rows().';

DROP FUNCTION IF EXISTS pgcursus_internal.remove_partition_rows;

-- Schedules continue after a clock that was ahead has been corrected.
ALTER TABLE pgcursus_internal.schedule_definitions ADD COLUMN planned_at timestamptz NOT NULL DEFAULT now();
UPDATE pgcursus_internal.schedule_definitions SET planned_at = last_run_at WHERE last_run_at > planned_at;
CREATE INDEX schedule_definitions_planned ON pgcursus_internal.schedule_definitions (planned_at);

COMMENT ON COLUMN pgcursus_internal.schedule_definitions.planned_at IS
  'The time from which due_at was computed; see wake_schedules().';

-- Two functions of the view jobs get another argument. An application's views may depend on it, so it is emptied, not dropped.
DO $$
DECLARE
  _columns CONSTANT text := (
    SELECT string_agg(format('NULL::%s %s AS %I', format_type(a.atttypid, a.atttypmod),
                             'COLLATE ' || nullif(a.attcollation, 0)::regcollation, a.attname), ', ' ORDER BY a.attnum)
      FROM pg_attribute a
     WHERE a.attrelid = to_regclass('pgcursus.jobs') AND a.attnum > 0);
BEGIN
  IF _columns IS NOT NULL THEN
    EXECUTE 'CREATE OR REPLACE VIEW pgcursus.jobs AS SELECT ' || _columns;
  END IF;
END
$$;
DROP FUNCTION IF EXISTS pgcursus_internal.visible_jobs, pgcursus_internal.unsettled_jobs;
