-- The storage policy's invariants, the allowance, and the last empty table.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET client_min_messages = error;
CREATE FUNCTION pg_temp.violations() RETURNS text LANGUAGE sql AS $$ SELECT string_agg(v.invariant, '; ') FROM storage_violations() v $$;
CREATE FUNCTION pg_temp.begin_move() RETURNS text LANGUAGE sql AS $$
  SELECT begin_move(1048576, '1 s', '7 days', _is_urgent => false);
  SELECT string_agg(concat_ws(' ', s.table_number, s.state, s.step), ', ') FROM storage_tables s WHERE s.state = 'moving' OR s.step = 'delete';
$$;
-- A measured table of permanent rows. Its sizes are in megabytes.
CREATE FUNCTION pg_temp.close(_number int, _size numeric, _retained numeric) RETURNS void LANGUAGE sql AS $$
  SELECT begin_storage_step(_number, 'closed');
  UPDATE storage_tables
     SET (byte_count, row_bytes, needed_bytes, permanent_bytes, has_removed_rows) =
         (_size * 1e6, _size * 1e6, _retained * 1e6, _retained * 1e6, _retained < _size),
         (opened_at, closed_at, needed_since, clean_at) = (now(), now(), now(), now())
   WHERE table_number = _number;
$$;

SELECT is(disk_allowance(), pg_size_bytes(current_setting('wal_segment_size')) / 2, 'small_tables_have_half_a_wal_segment');
SAVEPOINT start;

SELECT pg_temp.close(2, 3, 2.1), pg_temp.close(3, 3, 3) \g /dev/null
SELECT is(pg_temp.begin_move(), NULL, 'a_table_that_has_lost_less_than_a_third_stays');
SELECT pg_temp.close(2, 3, 1.9), begin_storage_step(4, 'expired') \g /dev/null
SELECT is(pg_temp.begin_move(), NULL, 'no_move_begins_beside_an_expired_table');
SELECT is(pg_temp.violations(), NULL, 'the_policy_waits_within_its_rules');
SELECT begin_storage_step(2, 'moving') \g /dev/null
SELECT is(pg_temp.violations(), 'no move begins while another storage table is expired or released', 'such_a_move_is_a_violation');
SELECT begin_storage_step(2, 'closed'), begin_storage_step(4, 'empty') \g /dev/null
SELECT is(pg_temp.begin_move(), '2 moving', 'a_table_that_has_lost_a_third_moves');
SELECT begin_storage_step(4, 'expired') \g /dev/null
SELECT is(pg_temp.violations(), NULL, 'a_table_may_expire_during_a_move');
ROLLBACK TO start;

SELECT pg_temp.close(2, 300, 100) \g /dev/null
SELECT is(pg_temp.begin_move(), '2 closed delete', 'a_table_that_exceeds_the_allowance_has_its_removed_rows_deleted');
SELECT is(pg_temp.violations(), NULL, 'the_policy_borrows_within_its_rules');
SELECT substring(f.advice FROM 'set max_storage_bytes to (\d+)') AS advised FROM check_installation(1) f WHERE f."check" = 'disk_space_low' \gset
UPDATE broker_limits SET max_storage_bytes = :advised;
SELECT is(pg_temp.begin_move(), '2 moving', 'it_moves_with_the_limit_that_the_doctor_names');
SELECT is(pg_temp.violations(), NULL, 'the_allowance_is_then_a_share_of_that_limit');
UPDATE disk_budget SET planned_bytes = allowance_bytes + 1;
SELECT is(pg_temp.violations(), 'no move begins whose rows exceed the allowance and the free pages', 'a_larger_move_is_a_violation');
UPDATE disk_budget SET planned_bytes = 0;
SELECT borrow_disk_space(:advised) \g /dev/null
SELECT is(pg_temp.violations(), 'housekeeping has borrowed at most its allowance of disk space', 'so_is_a_larger_debt');
ROLLBACK TO start;

UPDATE storage_tables SET has_moved_rows = true WHERE state = 'newest';
SELECT is(pg_temp.violations(), 'only a closed storage table receives moved rows', 'moved_rows_in_the_newest_table_are_a_violation');
ROLLBACK TO start;

-- A move whose estimate is wrong.
SELECT count(*) FROM pg_temp.create_topic('t', 1) \g /dev/null
SELECT count(publish_now('t', 'k', p))
  FROM (SELECT string_agg(sha512(int4send(n)), '') FROM generate_series(1, 500) n) AS r (p), generate_series(1, 40) \g /dev/null
SELECT rotate_storage_table(0, true), borrow_disk_space(disk_allowance() - 600000), begin_storage_step(1, 'moving') \g /dev/null
DO $$ BEGIN
  WHILE EXISTS (SELECT FROM storage_tables WHERE state = 'moving') LOOP
    PERFORM move_batches(s, 1048576) FROM storage_tables s WHERE s.state = 'moving';
  END LOOP;
END $$;
SELECT ok(storage_table_size(0) BETWEEN 300000 AND 650000, 'a_move_stops_when_the_files_have_grown_by_the_allowance');
SELECT is(pg_temp.violations(), NULL, 'it_leaves_the_log_whole');
ROLLBACK TO start;

SELECT pg_temp.close(n, 100, 100) FROM generate_series(2, 6) n \g /dev/null
SELECT ok(may_rotate(0), 'appends_take_an_empty_table_while_there_is_another');
SELECT pg_temp.close(7, 100, 100) \g /dev/null
UPDATE storage_tables SET (byte_count, needed_bytes, permanent_bytes) = (100e6, 100e6, 50e6) WHERE state = 'newest';
SELECT ok(NOT may_rotate(0), 'the_last_one_is_kept_if_no_table_could_ever_be_emptied');
UPDATE storage_tables SET (byte_count, needed_bytes, permanent_bytes) = (300e6, 300e6, 150e6) WHERE state = 'newest';
SELECT ok(may_rotate(0), 'it_is_taken_when_another_table_will_fit_into_the_pages_of_expired_rows');
SELECT * FROM finish();
ROLLBACK;
