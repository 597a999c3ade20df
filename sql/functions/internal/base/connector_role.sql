-- connector_role: the role for which the current transaction runs a connector's step, or NULL.
--
-- Tables:    connector_steps (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.connector_role()
RETURNS name
LANGUAGE plpgsql STABLE PARALLEL RESTRICTED
AS $$
BEGIN
  RETURN (SELECT s.role FROM pgcursus_internal.connector_steps s
           WHERE s.xid OPERATOR(pg_catalog.=) pg_catalog.pg_current_xact_id_if_assigned());
END
$$;
