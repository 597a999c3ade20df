-- parse_cron: parses a cron expression with the syntax of crontab(5).
--
-- Returns:   its fields, which match at least one date.
-- Errors:    as fail_cron().
CREATE OR REPLACE FUNCTION pgcursus_internal.parse_cron(_expression text)
RETURNS pgcursus_internal.cron_fields
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _month_days CONSTANT int[] := '{31,29,31,30,31,30,31,31,30,31,30,31}'::int[];
  _macros     CONSTANT jsonb := jsonb_build_object(
    '@hourly', '0 * * * *', '@daily', '0 0 * * *', '@midnight', '0 0 * * *', '@weekly', '0 0 * * 0',
    '@monthly', '0 0 1 * *', '@yearly', '0 0 1 1 *', '@annually', '0 0 1 1 *');
  _text       CONSTANT text := btrim(lower(_expression COLLATE "C"), E' \t\r\n');
  _fields     text[];
  _cron       cron_fields;
BEGIN
  IF octet_length(_expression) > 1000 THEN
    PERFORM fail_cron(_expression, 'it is longer than 1000 bytes');
  END IF;
  _fields := regexp_split_to_array(coalesce(_macros ->> _text, _text), E'[ \t]+');
  IF cardinality(_fields) IS DISTINCT FROM 5 THEN
    PERFORM fail_cron(_expression, 'expected five fields, or @hourly, @daily, @weekly, @monthly or @yearly');
  END IF;
  _cron.minutes := parse_cron_field(_expression, 'minute', _fields[1], 0, 59);
  _cron.hours := parse_cron_field(_expression, 'hour', _fields[2], 0, 23);
  _cron.days := parse_cron_field(_expression, 'day of month', _fields[3], 1, 31);
  _cron.months := parse_cron_field(_expression, 'month', _fields[4], 1, 12, '{jan,feb,mar,apr,may,jun,jul,aug,sep,oct,nov,dec}');
  _cron.weekdays := ARRAY(
    SELECT DISTINCT d % 7
      FROM unnest(parse_cron_field(_expression, 'day of week', _fields[5], 0, 7, '{sun,mon,tue,wed,thu,fri,sat}')) d
     ORDER BY 1);
  _cron.is_either_day := NOT starts_with(_fields[3], '*') AND NOT starts_with(_fields[5], '*');
  -- A date that exists falls on every weekday within 40 years.
  IF NOT _cron.is_either_day AND NOT EXISTS (SELECT FROM unnest(_cron.months) m WHERE _cron.days[1] <= _month_days[m]) THEN
    PERFORM fail_cron(_expression, format('it never matches, because none of its months has %s days', _cron.days[1]));
  END IF;
  RETURN _cron;
END
$$;
