-- next_cron_run: returns the first run of a cron expression that is later than _after.
--
-- The search ends, because parse_cron() accepts only expressions that match some date.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_cron_run(_cron pgcursus_internal.cron_fields, _zone text, _after timestamptz)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _date   date := timezone(_zone, _after)::date - 1;  -- a skipped time can move past midnight
  _run_at timestamptz := (SELECT min(r) FROM cron_runs(_cron, _zone, _after, _after + interval '1 hour') r);
BEGIN
  WHILE _run_at IS NULL LOOP
    IF is_cron_date(_cron, _date) THEN
      SELECT min(r) INTO _run_at
        FROM cron_runs(_cron, _zone, greatest(_after, timezone(_zone, (_date - 1)::timestamp)),
                       timezone(_zone, (_date + 2)::timestamp)) r;
    END IF;
    _date := _date + 1;
  END LOOP;
  RETURN _run_at;
END
$$;
