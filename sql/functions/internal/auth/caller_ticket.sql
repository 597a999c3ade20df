-- caller_ticket: returns the proof of current_user that a public function passes on; see verified_caller().
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.caller_ticket()
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  -- An unused WITH query locks its table first, and needs neither time nor a privilege; see sql/lock.sql.
  RETURN (WITH gate AS (SELECT FROM pgcursus_internal.schema_gate)
          SELECT coalesce((SELECT t.ticket FROM pgcursus_internal.caller_tickets t), ''));
END
$$;
