-- is_cron_date: tests whether a date matches the day, month and weekday of a cron expression.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_cron_date(_cron pgcursus_internal.cron_fields, _date date)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT extract(month FROM _date)::int = ANY (_cron.months)
         AND (extract(day FROM _date)::int = ANY (_cron.days))::int + (extract(dow FROM _date)::int = ANY (_cron.weekdays))::int
             >= CASE WHEN _cron.is_either_day THEN 1 ELSE 2 END
$$;
