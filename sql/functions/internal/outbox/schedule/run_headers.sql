-- run_headers: returns the headers of a schedule's run at a given time.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_headers(_schedule pgcursus_internal.schedule_definitions, _run_at timestamptz)
RETURNS jsonb
LANGUAGE sql STABLE
AS $$
  SELECT coalesce(_schedule.headers, '{}')
         || jsonb_build_object('cursus-schedule', _schedule.name, 'cursus-scheduled-at', pgcursus_internal.unix_ms(_run_at)::text)
$$;
