-- Storage table rotation: when it happens, which rows are copied before truncation, and that clients see no change.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
SELECT pg_temp.shorten_steps() \g /dev/null

-- Runs all steps and returns 'rows records bytes'. Any non-empty table is large enough to rotate.
CREATE FUNCTION pg_temp.rotated(_table_bytes bigint DEFAULT 40000, _retention_ms bigint DEFAULT 1000000000)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _step record;
  _sum  bigint[] := '{0,0,0}';
BEGIN
  FOR _n IN 1 .. 100 LOOP
    PERFORM advance_clock('1 ms');
    SELECT * INTO _step FROM maintain_storage_tables(_table_bytes, _retention_ms, 168, -1, 10, 604800000);
    _sum := ARRAY[_sum[1] + _step.done, _sum[2] + _step.records, _sum[3] + _step.bytes];
    EXIT WHEN NOT _step.more;
  END LOOP;
  RETURN array_to_string(_sum, ' ');
END
$$;
-- Makes all checks that are scheduled within a day due now.
CREATE FUNCTION pg_temp.later() RETURNS void LANGUAGE sql AS $$
  UPDATE storage_tables s
     SET (due_at, needed_since) = (s.due_at - interval '1 day', s.needed_since - interval '1 day')
   WHERE s.due_at < 'infinity';
  SELECT advance_clock('1 s');  -- a table is measured at most once in 16 ms for each page
$$;
CREATE FUNCTION pg_temp.table_states() RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(s.table_number || ' ' || s.state, ', ' ORDER BY s.table_number) FROM storage_tables s WHERE s.state <> 'empty'
$$;
-- The storage tables that hold a topic's batches, in offset order.
CREATE FUNCTION pg_temp.places(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(replace(b.tableoid::regclass::text, 'record_batches', 't'), ' ' ORDER BY b.base_offset)
    FROM record_batches b
   WHERE b.log_id = (SELECT t.log_id FROM topic_definition(_topic) t)
$$;

SELECT count(*) FROM pg_temp.create_topic('short', 1, _retention_bytes => 20) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('long', 2) \g /dev/null
SELECT is(pg_temp.rotated(1000000), '0 0 0', 'a_storage_table_is_filled_first');
SELECT is(pg_temp.table_states(), '1 newest', 'a_table_that_is_not_full_stays_the_newest');
SELECT pg_temp.append('short', '{0123456789}', 0, 'p', 1, 1) \g /dev/null
SELECT pg_temp.append('long', ARRAY[repeat('a', 100)], 1) \g /dev/null
SELECT is(pg_temp.rotated(), '0 0 0', 'a_full_one_is_closed');
SELECT is(pg_temp.table_states(), '1 closed, 2 newest', 'the_next_table_is_opened');

-- Lookups of the end offset and of sequence numbers also search older storage tables.
SELECT is(pg_temp.outcome(pg_temp.append('short', '{0123456789}', 0, 'p', 1, 1)), 'duplicate of 0',
          'a_duplicate_is_detected_in_the_closed_table');
SELECT is(pg_temp.outcome(pg_temp.append('short', '{0123456789}', 0, 'p', 1, 3)), 'gap, expected 2 got 3',
          'the_last_sequence_is_found_in_the_closed_table');
SELECT is(pg_temp.bounds('short'), '0-1', 'the_end_offset_is_found_in_the_closed_table');
SELECT is(pg_temp.outcome(pg_temp.append('short', '{1123456789}', 0, 'p', 1, 2)), 'appended 1-1', 'offsets_continue');
SELECT is(pg_temp.outcome(pg_temp.append('short', '{2123456789}', 0, 'p', 1, 3)), 'appended 2-2', 'offsets_continue_in_the_new_table');
SELECT is(pg_temp.places('short'), 't_1 t_2 t_2', 'in_the_newest_storage_table');
SELECT is(pg_temp.contents('short'), '0:0123456789 1:1123456789 2:2123456789', 'readers_see_one_log');
SELECT is((SELECT array_agg(f.base_offset) FROM fetch_batches((SELECT log_id FROM topic_definition('short')), 0, 0, 9,
                                                              999) f), '{0,1,2}', 'brokers_see_one_log');

-- Expired rows are dropped by the truncation; live rows are copied first.
SELECT is(pg_temp.retained(_segment_bytes => 10), '0 0 0', 'retention_removes_no_row');
SELECT is(pg_temp.bounds('short'), '1-3', 'it_advances_the_log_start_offset');
SELECT pg_temp.later() \g /dev/null
SELECT is(pg_temp.rotated(1000000), '0 0 0', 'a_storage_table_that_is_needed_stays');
SELECT is(pg_temp.places('long'), 't_1', 'a_needed_table_keeps_all_its_rows');
SELECT pg_temp.later() \g /dev/null
SELECT is(pg_temp.rotated(1000000, 0), '2 1 10', 'long_lived_rows_are_copied_and_the_rest_dropped');
SELECT is(pg_temp.places('long') || ' ' || pg_temp.places('short'), 't t_2 t_2', 'to_another_table');
SELECT is(pg_temp.table_states(), '0 closed, 2 newest', 'the_storage_table_is_empty');
SELECT is(pg_temp.contents('long', 1), '0:' || repeat('a', 100), 'readers_see_no_difference');
SELECT is(pg_temp.outcome(pg_temp.append('long', ARRAY[repeat('b', 1500)], 1)), 'appended 1-1', 'writers_see_no_difference');

-- A whole partition.
SELECT is(pg_temp.rotated(), '0 0 0', 'the_next_rotation_removes_nothing');
SELECT is(pg_temp.retained(_hours => 0, _roll_ms => 0) IS NOT NULL, true, 'all_records_have_expired');
SELECT pg_temp.later() \g /dev/null
SELECT is(pg_temp.rotated(1000000, 0), '4 4 1620', 'the_rows_of_an_expired_partition_are_removed');
SELECT is(pg_temp.table_states(), '1 newest', 'the_table_that_received_rows_is_truncated_too');
SELECT is(pg_temp.bounds('short') || ' ' || pg_temp.bounds('long', 1), '3-3 2-2', 'the_ends_are_known');
SELECT is(pg_temp.outcome(pg_temp.append('short', '{x}', 0, 'p', 1, 3)), 'duplicate of 2', 'duplicates_are_still_detected');
SELECT is(pg_temp.outcome(pg_temp.append('short', '{x}', 0, 'p', 1, 5)), 'gap, expected 4 got 5', 'a_sequence_gap_is_still_detected');
SELECT is(pg_temp.outcome(pg_temp.append('short', '{x}', 0, 'p', 1, 4)), 'appended 3-3', 'the_producers_continue');

UPDATE storage_tables SET (state, due_at) = ('released', CASE table_number WHEN 7 THEN now() ELSE now() + '1 hour' END) WHERE table_number >= 7;
SELECT maintain_storage_tables(1000000, 0, 168, -1, 10, 604800000) \g /dev/null
SELECT is(pg_temp.table_states(), '1 newest', 'one_step_truncates_every_released_storage_table');

-- The clock steps back by a year while a storage table is waiting for its next check.
SELECT pg_temp.append('long', ARRAY[repeat('c', 100000)]), pg_temp.rotated(), pg_temp.rotated(1000000) \g /dev/null
SELECT is(pg_temp.table_states(), '1 closed, 2 newest', 'a_storage_table_is_waiting');
UPDATE storage_tables s SET (opened_at, closed_at, due_at, needed_since) =
  (s.opened_at + '1 year', s.closed_at + '1 year', s.due_at + '1 year', s.needed_since + '1 year');
SELECT pg_temp.retained(_hours => 0, _roll_ms => 0), pg_temp.rotated(1000000) \g /dev/null
SELECT is(pg_temp.table_states(), '2 newest', 'a_clock_that_steps_back_does_not_keep_it');

-- The last check before a truncation.
SELECT count(*) FROM pg_temp.create_topic('events', 1, _event_sourcing => true) \g /dev/null
SELECT append_stream('events', 'k', n, 'e', 'x') FROM generate_series(1, 3) n \g /dev/null
SELECT pg_temp.append('long', '{d}'), rotate_storage_table(0, true) \g /dev/null
SELECT begin_storage_step(2, 'expired'), pg_temp.rotated(1000000) \g /dev/null
SELECT is(pg_temp.places('long'), 't_2', 'a_table_with_a_retained_row_is_not_released');
SELECT is((SELECT count(*) FROM read_stream('events', 'k')), 3::bigint, 'its_events_stay_in_the_index');

-- An assessment ignores the position that other work has left.
UPDATE storage_tables SET (log_id, due_at) = (9e18, '-infinity') WHERE table_number = 2;
SELECT assess_storage_table(s, '7 days') FROM storage_tables s WHERE s.table_number = 2 \g /dev/null
SELECT is((SELECT state FROM storage_tables WHERE table_number = 2), 'closed', 'an_assessment_begins_at_the_first_partition');
SELECT * FROM finish();
ROLLBACK;
