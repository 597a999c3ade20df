-- The public functions do not depend on the settings of the caller's session.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

SELECT pgcursus.create_topic('t', partitions => 1);
SET LOCAL TimeZone = 'Asia/Shanghai';
SET LOCAL DateStyle = 'SQL, DMY';
SET LOCAL IntervalStyle = sql_standard;
SET LOCAL extra_float_digits = -10;
SET LOCAL bytea_output = escape;
-- Since PostgreSQL 19, it is always on.
SELECT set_config('standard_conforming_strings', 'off', true) WHERE current_setting('server_version_num')::int < 190000 \g /dev/null

SELECT pgcursus.publish_now('t', key => timestamptz '2026-01-31 12:00+00',
                            payload => ROW(interval '1 day', 1.23456789::float8, decode('41', 'hex'),
                                           daterange('2026-01-02', '2026-01-03')));
SELECT pgcursus.publish_now('t', key => decode('ff', 'hex'), payload => 'x');

SELECT is((SELECT r.key FROM pgcursus.read_text('t', 0) r WHERE r."offset" = 0), '2026-01-31T12:00:00+00:00',
          'a_timestamp_key_is_in_utc');
SELECT is((SELECT r.payload FROM pgcursus.read_json('t', 0) r WHERE r."offset" = 0),
          jsonb_build_object('f1', '1 day', 'f2', 1.23456789, 'f3', E'\\x41', 'f4', '[2026-01-02,2026-01-03)'),
          'a_payload_has_the_default_formats');
SELECT is((SELECT r.key FROM pgcursus.read_text('t', 0) r WHERE r."offset" = 1), E'\\xff',
          'a_binary_key_is_shown_in_hex');
SELECT * FROM finish();
ROLLBACK;
