-- The column oldest_unread_age of the view group_lag.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
CREATE FUNCTION pg_temp.hours(_group text) RETURNS int LANGUAGE sql AS $$
  SELECT round(extract(epoch FROM oldest_unread_age) / 3600) FROM pgcursus.group_lag WHERE "group" = _group
$$;

-- Every offset of a log with gaps and merged batches, against the view records. Offset N is 100 - N hours old.
SELECT setseed(0.5) \g /dev/null
SELECT log_id FROM pg_temp.create_topic('gaps', 1) \gset
SELECT pg_temp.alter('gaps', '{"cleanup.policy": "compact"}') \g /dev/null
SELECT pg_temp.append('gaps', '{a,b,c,d}', _keys => ARRAY(SELECT floor(random() * 20)::text FROM generate_series(1, 4) WHERE n > 0))
  FROM generate_series(1, 12) n \g /dev/null
SELECT pg_temp.compacted(_ratio => 0, _segment_bytes => 1) \g /dev/null
UPDATE record_batches b
   SET appended_at = now() - (100 - base_offset) * interval '1 hour',
       append_delays = ARRAY(SELECT coalesce(b.offset_deltas[i], i - 1) * 3600000000 FROM generate_series(1, b.record_count) i)
 WHERE log_id = :log_id;
SELECT cmp_ok((SELECT count(*) FROM records('gaps')), '<', 30::bigint, 'compaction_has_left_gaps');
SELECT commit_offset('at-' || n, 'gaps', 0, n) FROM generate_series(0, 48) n \g /dev/null
SELECT results_eq($$SELECT n, pg_temp.hours('at-' || n) FROM generate_series(0, 48) n$$,
                  $$SELECT n, (SELECT 100 - min(r."offset")::int FROM records('gaps') r WHERE r."offset" >= n) FROM generate_series(0, 48) n$$,
                  'the_age_is_that_of_the_next_record_that_exists');
SELECT min("offset") AS kept FROM records('gaps') WHERE "offset" >= 41 \gset
SELECT trim_partitions(ARRAY[:log_id::bigint], '{0}', '{41}') \g /dev/null
SELECT is(pg_temp.hours('at-3'), 100 - :kept, 'trimmed_records_do_not_count');

SELECT pg_temp.create_topic('t', 1) \g /dev/null
SELECT register_group('g', 'topic', 't') \g /dev/null
SELECT init_producer_epoch('tx', NULL, NULL, 3600000, 100, 200) \g /dev/null
SELECT is(pg_temp.hours('g'), NULL, 'an_empty_partition_has_no_age');
SELECT producer_number(pg_temp.producer('tx'), 0) AS producer \gset
SELECT pg_temp.append_in_transaction('tx', :producer, 0, 't', 1, '{aborted}') \g /dev/null
SELECT pg_temp.age('t', '3 hours') \g /dev/null
SELECT is(pg_temp.hours('g'), 3, 'the_record_of_an_open_transaction_is_unread');
SELECT end_producer_transaction('tx', :producer, 0, false, NULL, 200) \g /dev/null
SELECT is(pg_temp.hours('g'), NULL, 'markers_and_aborted_records_are_not');
SELECT pg_temp.append('t', '{x}', _timestamps => '{1000}') \g /dev/null
SELECT pg_temp.age('t', '2 hours') \g /dev/null
SELECT is(pg_temp.hours('g'), 2, 'the_append_time_counts_and_not_the_timestamp');

SELECT pg_temp.create_topic('jobs', 1) \g /dev/null
SELECT pg_temp.append('jobs', '{x}') \g /dev/null
SELECT configure_queue('q', topic => 'jobs') \g /dev/null
SELECT pg_temp.age('jobs', '5 hours') \g /dev/null
SELECT is(pg_temp.hours('q'), 5, 'a_queue_has_the_age_of_its_oldest_waiting_job');
SELECT take('q', 'jobs') \g /dev/null
SELECT is(pg_temp.hours('q'), NULL, 'a_running_job_is_not_unread');

SET LOCAL ROLE pgcursus_reader;
SELECT pgcursus_internal.visible_unread_time(pgcursus_internal.caller_ticket(), 't', 0, 0) IS NOT NULL AS is_visible \gset
RESET ROLE;
SELECT ok(:'is_visible', 'a_reader_can_call_the_helper');
SELECT add_acl_entry('topic', 't', 'User:alice', 'all') \g /dev/null
SET LOCAL ROLE pgcursus_reader;
SELECT pgcursus_internal.visible_unread_time(pgcursus_internal.caller_ticket(), 't', 0, 0) IS NULL AS is_hidden \gset
RESET ROLE;
SELECT ok(:'is_hidden', 'but_not_for_a_closed_topic');

CREATE FUNCTION pg_temp.plan_of(_query text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _plan json;
BEGIN
  EXECUTE 'EXPLAIN (VERBOSE, FORMAT JSON) ' || _query INTO _plan;
  RETURN _plan::text;
END
$$;
SELECT matches(pg_temp.plan_of('SELECT oldest_unread_age FROM group_lag'), 'visible_unread_time', 'the_age_needs_a_lookup');
SELECT doesnt_match(pg_temp.plan_of('SELECT topic, lag, committed_at FROM group_lag'), 'visible_unread_time', 'which_other_queries_omit');
SELECT * FROM finish();
ROLLBACK;
