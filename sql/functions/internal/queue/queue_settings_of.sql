-- queue_settings_of: returns the stored settings of the named queues, in order.
--
-- Tables:    queue_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_settings_of(_groups text[])
RETURNS SETOF pgcursus_internal.queue_settings
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT s.* FROM queue_settings s WHERE s.group_name = ANY (_groups) ORDER BY s.group_name
$$;
