-- waive_authentication: nodes without enable_sasl serve everybody again, as administrators.
--
-- Arguments: none.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    cluster_settings (written).
--
-- For administrators, once no node has enable_sasl: a node that has it requires authentication again.
CREATE OR REPLACE FUNCTION pgcursus.waive_authentication()
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  UPDATE cluster_settings s SET requires_authentication = false WHERE s.requires_authentication;
  IF FOUND THEN
    PERFORM announce('control', 'users');
  END IF;
END
$$;
