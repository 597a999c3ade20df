-- source_has_work: tests whether a source connector should read its table. Unlike a step, it writes nothing.
--
-- Tables:    as source_change_count().
--
-- The statistics do not show every row: one may have been locked, for example. So the table is also read after a quarter
-- of the time for which it has been idle, and at least every five minutes.
CREATE OR REPLACE FUNCTION pgcursus_internal.source_has_work(
  _connector pgcursus_internal.connector_definitions, _settings pgcursus_internal.connector_settings)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _pause CONSTANT interval := least((_connector.last_step_at - _connector.idle_since) / 4, interval '5 minutes');
BEGIN
  IF _connector.idle_since IS NULL OR clock_timestamp() NOT BETWEEN _connector.last_step_at AND _connector.last_step_at + _pause THEN
    RETURN true;
  END IF;
  RETURN source_change_count(_settings) IS DISTINCT FROM _connector.change_count;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  RETURN true;  -- the step reports the error
END
$$;
