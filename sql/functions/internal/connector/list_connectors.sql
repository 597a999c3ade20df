-- list_connectors: one connector, or all if _name is NULL, ordered by name.
--
-- Returns:   columns of the view connectors, with the configs as two parallel arrays.
-- Errors:    PC001 connector_not_found {connector}.
-- Tables:    connector_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_connectors(_name text)
RETURNS TABLE (name text, type text, state text, error text, broker text,
               config_names text[], config_values text[], records bigint, skipped bigint, failures int,
               last_step_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN QUERY
  SELECT c.name, c.type, c.state, c.error, c.broker, f.names, f.texts, c.records, c.skipped, c.failures, c.last_step_at
    FROM connectors c
   CROSS JOIN LATERAL (SELECT array_agg(e.key ORDER BY e.key COLLATE "C") AS names, array_agg(e.value ORDER BY e.key COLLATE "C") AS texts
                         FROM jsonb_each_text(c.config) e) f
   WHERE _name IS NULL OR c.name = _name
   ORDER BY c.name COLLATE "C";
  IF NOT FOUND AND _name IS NOT NULL THEN
    PERFORM raise_error('connector_not_found', jsonb_build_object(
      'connector', _name, 'reason', format('connector "%s" does not exist', left(_name, 200))));
  END IF;
END
$$;
