-- cron_runs: returns the runs of a cron expression that are later than _after and not later than _until, unordered.
--
-- It applies the rules of docs/guides/recurring-jobs.md#daylight-saving-time. AT TIME ZONE moves a skipped local time
-- forward, and chooses the second occurrence of a repeated one (appendix B.2 of the PostgreSQL manual). The first
-- occurrence has the UTC offset of the day before.
CREATE OR REPLACE FUNCTION pgcursus_internal.cron_runs(
  _cron pgcursus_internal.cron_fields, _zone text, _after timestamptz, _until timestamptz)
RETURNS SETOF timestamptz
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _day  CONSTANT interval := interval '24 hours';
  -- The range of local times, widened by a nearby change of the offset.
  _from CONSTANT timestamp := least(timezone(_zone, _after - _day) + _day, timezone(_zone, _after + _day) - _day);
  _to   CONSTANT timestamp := greatest(timezone(_zone, _until - _day) + _day, timezone(_zone, _until + _day) - _day);
BEGIN
  RETURN QUERY
  SELECT DISTINCT r.run_at
    FROM generate_series(date_trunc('hour', _from), _to, interval '1 hour') AS h (start)
   CROSS JOIN unnest(_cron.minutes) AS m (minute)
   CROSS JOIN LATERAL (SELECT h.start + make_interval(mins => m.minute)) AS l (local_time)
   CROSS JOIN LATERAL (SELECT timezone(_zone, l.local_time - _day) + _day, timezone(_zone, l.local_time)) AS c (first, second)
   CROSS JOIN LATERAL (VALUES (CASE WHEN timezone(_zone, c.first) = l.local_time THEN c.first ELSE c.second END),
                              (CASE WHEN cardinality(_cron.hours) = 24 THEN c.second END)) AS r (run_at)
   WHERE extract(hour FROM h.start)::int = ANY (_cron.hours) AND is_cron_date(_cron, h.start::date)
     AND l.local_time BETWEEN _from AND _to AND r.run_at > _after AND r.run_at <= _until;
END
$$;
