-- caller_ticket: returns the proof of current_user that a public function passes on; see verified_caller().
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.caller_ticket()
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN coalesce((SELECT t.ticket FROM pgcursus_internal.caller_tickets t), '');
END
$$;
