-- caller_tickets: the ticket of the role that PostgreSQL runs the query as; see verified_caller().
--
-- Internal. Unlike a SECURITY DEFINER function, a view reads tables as its owner without changing current_user.
--
-- An upgrade from 0.2.0 or 0.3.0, which have the same definition, keeps it, because waiting calls may hold it; see lock.sql.
DO $$
BEGIN
  IF to_regclass('pgcursus_internal.caller_tickets') IS NULL OR EXISTS (SELECT FROM pgcursus_internal.schema_objects) THEN
    CREATE OR REPLACE VIEW pgcursus_internal.caller_tickets AS
    SELECT pgcursus_internal.ticket_for(current_user::text, s.signing_secret) AS ticket
      FROM pgcursus_internal.cluster_settings s;
  END IF;
END
$$;
