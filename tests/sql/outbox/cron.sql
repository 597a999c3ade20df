-- Cron expressions: their syntax, and their runs in time zones with daylight saving time.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET LOCAL TimeZone = 'Asia/Kathmandu';  -- must not matter

-- The first runs after a time. The table below gives all times in UTC.
CREATE FUNCTION pg_temp.runs(_cron text, _zone text, _after timestamptz, _count int) RETURNS timestamptz[] LANGUAGE plpgsql AS $$
DECLARE
  _runs timestamptz[];
BEGIN
  FOR _n IN 1.._count LOOP
    _runs := _runs || next_cron_run(parse_cron(_cron), _zone, coalesce(_runs[_n - 1], _after));
  END LOOP;
  RETURN _runs;
END
$$;

SELECT is(pg_temp.runs(c.cron, c.zone, timezone('UTC', c.after::timestamp), cardinality(e.runs)), e.runs, c.name)
  FROM (VALUES
    ('* * * * *', 'UTC', '2026-01-01 00:00', '2026-01-01 00:01, 2026-01-01 00:02', 'a_run_is_strictly_later'),
    ('* * * * *', 'UTC', '2026-12-31 23:59:59.9', '2027-01-01 00:00', 'seconds_are_dropped'),
    ('5/20 8-12/4,23 * * *', 'UTC', '2026-01-01 08:30', '2026-01-01 08:45, 2026-01-01 12:05', 'steps_ranges_and_lists'),
    (E' 0  9\t* JAN,Mar Fri-Sun ', 'UTC', '2026-01-30 09:00', '2026-01-31 09:00, 2026-03-01 09:00, 2026-03-06 09:00', 'names'),
    ('0 0 * * 7', 'UTC', '2026-01-01', '2026-01-04, 2026-01-11', 'seven_is_sunday'),
    ('0 0 31 * *', 'UTC', '2026-01-31', '2026-03-31, 2026-05-31', 'short_months_are_skipped'),
    ('0 0 29 2 *', 'UTC', '2092-03-01', '2096-02-29, 2104-02-29', 'leap_days'),
    ('0 0 29 2 */7', 'UTC', '2088-03-01', '2128-02-29', 'the_longest_gap'),
    ('0 0 1 * mon', 'UTC', '2026-01-20', '2026-01-26, 2026-02-01, 2026-02-02', 'either_day_field_matches'),
    ('0 0 */2 * mon', 'UTC', '2026-01-01', '2026-01-05, 2026-01-19', 'both_must_match_after_a_star'),
    ('0 0 30 2 mon', 'UTC', '2026-01-01', '2026-02-02', 'a_weekday_makes_an_impossible_day_harmless'),
    ('@hourly', 'Asia/Kolkata', '2026-01-01', '2026-01-01 00:30, 2026-01-01 01:30', 'hourly'),
    ('@daily', 'Pacific/Kiritimati', '2026-01-01', '2026-01-01 10:00, 2026-01-02 10:00', 'daily'),
    ('@weekly', 'UTC', '2026-01-01', '2026-01-04', 'weekly'),
    ('@monthly', 'UTC', '2026-01-01', '2026-02-01', 'monthly'),
    ('@yearly', 'UTC', '2026-01-01', '2027-01-01', 'yearly'),
    -- Berlin skips 02:00 to 03:00 on 29 March 2026, and repeats that hour on 25 October.
    ('30 2 * * *', 'Europe/Berlin', '2026-03-28', '2026-03-28 01:30, 2026-03-29 01:30, 2026-03-30 00:30', 'a_skipped_time_moves'),
    ('30 2 * * *', 'Europe/Berlin', '2026-03-29 01:10', '2026-03-29 01:30', 'also_when_asked_after_the_change'),
    ('30 2,3 * * *', 'Europe/Berlin', '2026-03-29', '2026-03-29 01:30, 2026-03-30 00:30', 'coinciding_runs_are_one'),
    ('0 * * * *', 'Europe/Berlin', '2026-03-28 23:30', '2026-03-29 00:00, 2026-03-29 01:00, 2026-03-29 02:00', 'hourly_in_spring'),
    ('30 2 * * *', 'Europe/Berlin', '2026-10-24 12:00', '2026-10-25 00:30, 2026-10-26 01:30', 'a_repeated_time_runs_once'),
    ('30 2 * * *', 'Europe/Berlin', '2026-10-25 01:10', '2026-10-26 01:30', 'also_when_asked_in_the_repetition'),
    ('*/30 * * * *', 'Europe/Berlin', '2026-10-25 00:00', '2026-10-25 00:30, 2026-10-25 01:00, 2026-10-25 01:30, 2026-10-25 02:00',
     'every_hour_includes_the_repeated_one'),
    ('15 2 * * *', 'Australia/Lord_Howe', '2022-10-01', '2022-10-01 15:45, 2022-10-02 15:15', 'a_gap_of_half_an_hour'),
    ('@daily', 'America/Sao_Paulo', '2018-11-03 12:00', '2018-11-04 03:00, 2018-11-05 02:00', 'a_skipped_midnight'),
    ('0 12 * * *', 'Pacific/Apia', '2011-12-29', '2011-12-29 22:00, 2011-12-30 22:00, 2011-12-31 22:00', 'a_skipped_day')
  ) c (cron, zone, after, expected, name),
  LATERAL (SELECT ARRAY(SELECT timezone('UTC', r::timestamp) FROM string_to_table(c.expected, ',') r)) e (runs);

-- Missed runs are counted with cron_runs(), so it must agree with next_cron_run().
SELECT is(pg_temp.runs(c, z.zone, z.start, cardinality(a.runs)), a.runs, format('both_functions_agree: %s in %s', c, z.zone))
  FROM unnest(ARRAY['20 * * * *', '10,40 0-3,23 * * *']) c,
       (VALUES ('America/New_York', timestamptz '2026-03-07Z'), ('America/New_York', '2026-10-31Z'),
               ('America/Sao_Paulo', '2018-02-16Z'), ('Australia/Lord_Howe', '2022-04-01Z')) z (zone, start),
       LATERAL (SELECT ARRAY(SELECT r FROM cron_runs(parse_cron(c), z.zone, z.start, z.start + '72 hours') r ORDER BY r)) a (runs);

SELECT throws_ok(format('SELECT parse_cron(%L)', c.cron), '22023', format('invalid cron expression "%s": %s', c.cron, c.reason),
                 'rejects ' || quote_nullable(c.cron))
  FROM (SELECT unnest(ARRAY[NULL, '', '* * * *', '0 * * * * *', '@reboot']),
               'expected five fields, or @hourly, @daily, @weekly, @monthly or @yearly'
         UNION ALL VALUES
    ('60 * * * *', 'minute "60" is not between 0 and 59'),
    ('99999999999 * * * *', 'minute "99999999999" is not between 0 and 59'),
    ('* 1-24 * * *', 'hour "24" is not between 0 and 23'),
    ('* * 0 * *', 'day of month "0" is not between 1 and 31'),
    ('* * * mon *', 'month "mon" is not between 1 and 12, or a name such as jan'),
    ('* * * * 8', 'day of week "8" is not between 0 and 7, or a name such as sun'),
    ('1,,2 * * * *', 'minute "" is not a value, a range or a step'),
    ('* * ? * *', 'day of month "?" is not a value, a range or a step'),
    ('* 22-2 * * *', 'hour range "22-2" ends before it starts'),
    ('*/0 * * * *', 'minute step 0 is not between 1 and 59'),
    ('*/90 * * * *', 'minute step 90 is not between 1 and 59'),
    ('0 0 30 feb *', 'it never matches, because none of its months has 30 days'),
    ('0 0 31 4,6 *', 'it never matches, because none of its months has 31 days')) c (cron, reason);
SELECT * FROM finish();
ROLLBACK;
