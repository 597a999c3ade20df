-- queue_settings_of: what is set for work queues.
--
-- Arguments: _groups  names.
-- Returns:   a row for each that has settings, in order.
-- Errors:    none.
-- Tables:    queue_settings (read).
CREATE OR REPLACE FUNCTION pgcursus.queue_settings_of(_groups text[])
RETURNS SETOF pgcursus.queue_settings
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT s.* FROM queue_settings s WHERE s.group_name = ANY (_groups) ORDER BY s.group_name
$$;
