-- Cron expressions and their run times.
--
-- Problem
--   A cron expression names local times. With daylight saving time, some local times do not exist and others occur
--   twice, and a job must neither be lost nor run twice by accident. An expression such as February 30 never matches,
--   so a search for its next run would not end.
--
-- Design
--   parse_cron() converts the syntax of crontab(5) into the values of each field. cron_runs() lists the runs in a
--   period, and next_cron_run() searches day by day for the first one. check_time_zone() accepts only UTC and the names
--   of regions. See docs/guides/queues.md#daylight-saving-time.
--
-- Invariants
--   * parse_cron() accepts only expressions that match some date, so the loop in next_cron_run() ends.
--   * cron_runs() moves a skipped local time forward. A repeated local time runs at its first occurrence, and also at
--     its second if the expression matches all 24 hours.
--   * The arrays of a parsed expression are sorted, and Sunday is 0.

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

-- check_time_zone: validates the time zone of a schedule.
--
-- Errors:    invalid_parameter_value.
--
-- AT TIME ZONE also accepts abbreviations, which have no daylight saving time and depend on timezone_abbreviations, and
-- POSIX offsets such as UTC+2, whose sign is the opposite of ISO 8601's.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_time_zone(_zone text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF _zone = 'UTC' THEN  -- pg_timezone_names reads hundreds of files
    RETURN;
  END IF;
  PERFORM FROM pg_timezone_names z WHERE z.name = _zone AND strpos(z.name, '/') > 0;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
      MESSAGE = format('unknown time zone "%s"', left(_zone, 100)),
      HINT = 'Use UTC, or a name of the form Europe/Berlin from the view pg_timezone_names.';
  END IF;
END
$$;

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

-- cron_runs: returns the runs of a cron expression that are later than _after and not later than _until, unordered.
--
-- It applies the rules of docs/guides/queues.md#daylight-saving-time. AT TIME ZONE moves a skipped local time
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

-- fail_cron (private): reports an invalid cron expression.
--
-- Errors:    invalid_parameter_value.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_cron(_expression text, _reason text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value',
    MESSAGE = format('invalid cron expression "%s": %s', left(_expression, 100), _reason),
    HINT = 'The fields are minute, hour, day of month, month and day of week, as in "30 9 * * mon-fri".';
END
$$;

-- parse_cron_field (private): returns the sorted values of one field of a cron expression.
--
-- Arguments: _expression, _label  for messages; _field  in lower case; _min, _max  its range;
--            _names  the names of the values from _min on.
-- Errors:    as fail_cron().
CREATE OR REPLACE FUNCTION pgcursus_internal.parse_cron_field(
  _expression text, _label text, _field text, _min int, _max int, _names text[] DEFAULT '{}')
RETURNS int[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _item   text;
  _parts  text[];  -- first, last, step
  _bounds int[];
  _values int[];
BEGIN
  FOREACH _item IN ARRAY string_to_array(_field, ',') LOOP
    _parts := regexp_match(_item COLLATE "C", '^(?:[*]|([0-9a-z]+)(?:-([0-9a-z]+))?)(?:/([0-9]{1,4}))?$');
    IF _parts IS NULL THEN
      PERFORM fail_cron(_expression, format('%s "%s" is not a value, a range or a step', _label, _item));
    END IF;
    _bounds := ARRAY[_min, _max];
    FOR _side IN 1..2 LOOP
      CONTINUE WHEN _parts[_side] IS NULL;
      _bounds[_side] := coalesce(substring(_parts[_side] FROM '^[0-9]{1,4}$')::int,
                                 _min + array_position(_names, _parts[_side]) - 1);
      IF (_bounds[_side] BETWEEN _min AND _max) IS NOT TRUE THEN
        PERFORM fail_cron(_expression, format('%s "%s" is not between %s and %s%s', _label, _parts[_side], _min, _max,
                                              ', or a name such as ' || _names[1]));
      END IF;
    END LOOP;
    IF _parts[1] IS NOT NULL AND _parts[2] IS NULL AND _parts[3] IS NULL THEN
      _bounds[2] := _bounds[1];
    ELSIF _parts[2] = 'sun' AND _bounds[1] > 0 THEN  -- as in fri-sun
      _bounds[2] := 7;
    END IF;
    IF _bounds[1] > _bounds[2] THEN
      PERFORM fail_cron(_expression, format('%s range "%s" ends before it starts', _label, _item));
    ELSIF _parts[3]::int NOT BETWEEN 1 AND _max THEN
      PERFORM fail_cron(_expression, format('%s step %s is not between 1 and %s', _label, _parts[3], _max));
    END IF;
    _values := _values || ARRAY(SELECT generate_series(_bounds[1], _bounds[2], coalesce(_parts[3]::int, 1)));
  END LOOP;
  RETURN ARRAY(SELECT DISTINCT v FROM unnest(_values) v ORDER BY v);
END
$$;

-- is_cron_date (private): tests whether a date matches the day, month and weekday of a cron expression.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_cron_date(_cron pgcursus_internal.cron_fields, _date date)
RETURNS boolean
LANGUAGE sql IMMUTABLE
AS $$
  SELECT extract(month FROM _date)::int = ANY (_cron.months)
         AND (extract(day FROM _date)::int = ANY (_cron.days))::int + (extract(dow FROM _date)::int = ANY (_cron.weekdays))::int
             >= CASE WHEN _cron.is_either_day THEN 1 ELSE 2 END
$$;
