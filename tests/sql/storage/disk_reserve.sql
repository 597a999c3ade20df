-- Recognizing a full disk, and the reserve. tests/e2e/storage/test_full_disk.py fills real ones.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET client_min_messages = error;
CREATE FUNCTION pg_temp.reserve_kb() RETURNS bigint LANGUAGE sql AS $$
  SELECT pg_relation_size(to_regclass('disk_reserve')) / 262144 * 256
$$;

SELECT is(is_full_disk_error(e.state, e.message), e.is_full, e.name)
  FROM (VALUES
    ('53100', 'could not extend file "base/5/16384": No space left on device', true, 'a_full_file_system'),
    ('53100', 'could not extend file because project size limit (512 MB) has been exceeded', true, 'the_limit_of_a_service'),
    ('XX000', 'could not extend file "base/5/16384": Disk quota exceeded', true, 'a_quota'),
    ('XX000', 'konnte Datei »pg_tblspc/16400/PG_15_202209061/5/16384« nicht erweitern', true, 'a_quota_in_another_language'),
    ('XX000', 'could not create temporary file "base/pgsql_tmp/pgsql_tmp1.0": No space left on device', true, 'a_full_xfs'),
    ('XX000', 'cache lookup failed for type 16384', false, 'another_internal_error'),
    ('58P01', 'could not open file "base/5/16384": No such file or directory', false, 'another_error_of_a_file')
  ) AS e (state, message, is_full, name);
SET LOCAL temp_tablespaces = 'pg_default';
SELECT ok(NOT is_full_disk_error('53100', 'could not write to file "pg_tblspc/16400/PG_15_202209061/pgsql_tmp/pgsql_tmp1.0"'),
          'temporary_files_on_another_volume_say_nothing_about_the_tables');
RESET temp_tablespaces;

SELECT count(*) FROM pg_temp.create_topic('t', 1) \g /dev/null
SELECT is(pg_temp.reserve_kb(), 2048::bigint, 'the_smallest_reserve');
SELECT is((SELECT count(DISTINCT substr(r.filler, n, 8)) - count(*) FROM disk_reserve r, generate_series(1, 1900, 64) n), 0::bigint,
          'it_repeats_nothing_that_a_file_system_could_compress');
SELECT report_failed_write('53100', 'could not extend file "base/5/16384"') \g /dev/null
SELECT is((storage_status()).state, 'disk_full', 'a_failed_write_shows_in_the_status');
SELECT begin_move(1048576, '1 s', '7 days', _is_urgent => true) \g /dev/null
SELECT lives_ok($$SELECT publish_now('t', 'k', 'x')$$, 'the_reserve_is_kept_while_there_is_nothing_to_free');

SELECT create_disk_reserve(8388608), release_disk_reserve() \g /dev/null
SELECT throws_ok($$SELECT publish_now('t', 'k', 'x')$$, '53100', NULL, 'appends_fail_while_the_reserve_is_released');
SELECT ok(NOT is_full_disk_error('53100', 'could not append records: No space left on device'), 'that_is_no_failed_write');
SELECT is(disk_allowance() / 262144 * 256, 4096::bigint, 'housekeeping_may_borrow_half_of_it');
SELECT borrow_disk_space(3000000), restore_disk_reserve(_is_needed => false) \g /dev/null
SELECT is(pg_temp.reserve_kb(), NULL, 'it_is_not_written_while_writes_fail');
SELECT setval('disk_full_at', extract(epoch FROM now())::bigint - 90), restore_disk_reserve(_is_needed => true) \g /dev/null
SELECT is(pg_temp.reserve_kb(), NULL, 'nor_while_housekeeping_needs_its_space');
SELECT repay_disk_space(3000000), restore_disk_reserve(_is_needed => true) \g /dev/null
SELECT is(pg_temp.reserve_kb(), 2048::bigint, 'a_truncation_that_returns_enough_ends_the_release');

SELECT release_disk_reserve(), setval('disk_full_at', extract(epoch FROM now())::bigint - 400) \g /dev/null
UPDATE disk_budget SET released_at = now() - interval '6 minutes';
SELECT restore_disk_reserve(_is_needed => true) \g /dev/null
SELECT lives_ok($$SELECT publish_now('t', 'k', 'x')$$, 'appends_resume_after_a_time_because_the_disk_may_have_been_enlarged');
SELECT restore_disk_reserve(_is_needed => false) \g /dev/null
SELECT is(pg_temp.reserve_kb(), 1024::bigint, 'the_reserve_then_takes_only_the_unspent_half');
SELECT repay_disk_space(0), restore_disk_reserve(_is_needed => false) \g /dev/null
SELECT is(pg_temp.reserve_kb(), 2048::bigint, 'it_grows_again_after_a_truncation');
SELECT * FROM finish();
ROLLBACK;
