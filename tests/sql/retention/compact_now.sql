-- Compaction on request.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
SELECT no_plan();
SELECT pg_temp.shorten_steps() \g /dev/null

CREATE FUNCTION pg_temp.compact_now() RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _step record;
  _sum  bigint[] := '{0,0,0}';
BEGIN
  PERFORM advance_clock('1 ms');  -- a request covers only earlier records
  SELECT 0::bigint AS next_log_id, 0 AS next_partition INTO _step;
  FOR _count IN 1 .. 100 LOOP
    SELECT * INTO _step FROM compact_now(_step.next_log_id, _step.next_partition, 0, 100, 604800000);
    _sum := ARRAY[_sum[1] + _step.records, _sum[2] + _step.bytes, _sum[3] + _step.segments];
    EXIT WHEN NOT _step.more;
  END LOOP;
  RETURN format('%s %s', array_to_string(_sum, ' '), _step.more);
END
$$;
SELECT count(*) FROM pg_temp.create_topic('kept', 1) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('c', 2, _cleanup_policy => 'compact') \g /dev/null
SELECT count(pg_temp.append(t, ARRAY['1'], p, _keys => '{k}'))
  FROM generate_series(1, 9), (VALUES ('c', 0), ('c', 1), ('kept', 0)) AS v (t, p) \g /dev/null
SELECT is(pg_temp.compact_now(), '16 32 2 f', 'all_removable_records_go_including_the_active_segment');
SELECT is(pg_temp.compact_now(), '0 0 2 f', 'a_second_compaction_removes_nothing');
SELECT is(c::text, '(c,2,compact,4,4)', 'the_status_counts_the_remaining_records') FROM compaction_status('{c,kept}') c;

SET client_min_messages = error;
SELECT release_disk_reserve() \g /dev/null
SELECT throws_ok('SELECT pg_temp.compact_now()', '53100', NULL, 'a_request_does_not_take_the_last_disk_space');
SELECT * FROM finish();
ROLLBACK;
