-- reject_connector: rejects a connector's name or configs.
--
-- Errors:    PC001 connector_rejected {reason}.
CREATE OR REPLACE FUNCTION pgcursus_internal.reject_connector(_format text, VARIADIC _arguments text[])
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM raise_error('connector_rejected', jsonb_build_object('reason', format(_format, VARIADIC _arguments)));
END
$$;
