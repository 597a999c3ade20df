-- require_authentication: whether clients must log in; a node asks before it serves any.
--
-- Arguments: _by_node  the node's own setting enable_sasl. When it is on, every node of this database asks
--              its clients to log in from now on, whatever its own setting.
-- Returns:   true once a node with the setting has asked, until waive_authentication().
-- Errors:    none.
-- Tables:    cluster_settings (written).
--
-- So a node that lacks the setting by mistake does not serve everybody as administrator.
CREATE OR REPLACE FUNCTION pgcursus.require_authentication(_by_node boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _by_node THEN
    UPDATE cluster_settings s SET requires_authentication = true WHERE NOT s.requires_authentication;
    IF FOUND THEN
      PERFORM announce('control', 'users');
    END IF;
  END IF;
  RETURN (SELECT s.requires_authentication FROM cluster_settings s);
END
$$;
