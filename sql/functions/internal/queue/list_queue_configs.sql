-- list_queue_configs: returns the configs of the named share groups, which need not exist, sorted by group.
--
-- Returns:   type  string, int or long; is_default  the group does not set the config.
-- Tables:    queue_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_queue_configs(_groups text[])
RETURNS TABLE (group_name text, name text, value text, type text, is_default boolean)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT g.name, c.*
    FROM (SELECT DISTINCT unnest(_groups) COLLATE "C") AS g (name)
   CROSS JOIN LATERAL queue_policy(g.name) p
    LEFT JOIN queue_settings s ON s.group_name = g.name
   CROSS JOIN LATERAL (VALUES
         ('share.auto.offset.reset', CASE WHEN NOT p.from_end THEN 'earliest' ELSE 'latest' END, 'string', s.from_end IS NULL),
         ('share.delivery.count.limit', p.max_attempts::text, 'int', s.max_attempts IS NULL),
         ('share.record.lock.duration.ms', p.lease_ms::text, 'int', s.lease_ms IS NULL),
         ('share.retention.hold.max.ms', p.max_hold_ms::text, 'long', s.max_hold_ms IS NULL),
         ('share.retry.backoff.max.ms', p.max_backoff_ms::text, 'long', s.max_backoff_ms IS NULL),
         ('share.retry.backoff.ms', coalesce(p.backoff_ms, 0)::text, 'long', s.backoff_ms IS NULL)) AS c (name)
   ORDER BY g.name, c.name COLLATE "C"
$$;
