-- Retention, compaction and DeleteRecords never remove unsettled jobs silently, and redrive() outlives all three.
-- pytest: gate
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET client_min_messages = error;
-- Each row is a segment, and the partitions may keep 0 bytes.
CREATE FUNCTION pg_temp.clean() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  UPDATE housekeeping_progress SET reviewed_limits = NULL;
  WHILE (retain_logs(168, -1, 1, 1)).more LOOP END LOOP;
  WHILE (compact_logs(0, 1, 1)).more LOOP END LOOP;
  WHILE (clean_queues()).more LOOP END LOOP;
END
$$;
-- Appends the dead letters, as the outbox relay would.
CREATE FUNCTION pg_temp.relay() RETURNS void LANGUAGE sql AS $$
  SELECT append(o.log_id, NULL, 0, 1, o.byte_count, false, false, 1, true, NULL, NULL, NULL, NULL, ARRAY[o.payload], ARRAY[o.key],
                ARRAY[o.created_at], NULL, NULL, NULL, ARRAY[o.event_type], NULL, NULL, NULL, NULL, NULL, _headers => ARRAY[o.headers])
    FROM (SELECT * FROM outbox_records ORDER BY id) o;
  DELETE FROM outbox_records;
$$;
CREATE FUNCTION pg_temp.start(_topic text) RETURNS bigint LANGUAGE sql AS
  'SELECT earliest_offset FROM partitions WHERE topic = _topic';
CREATE FUNCTION pg_temp.work(_group text, _topic text, _count int DEFAULT 9999) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(format('%s:%s*%s', t."offset", text_of(t.payload), t.delivery), ' ' ORDER BY t."offset")
    FROM take(_group, _topic, _count) t, acknowledge(t.receipt)
$$;
CREATE FUNCTION pg_temp.letters(_group text) RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.relay();
  SELECT string_agg(format('%s*%s %s', text_of(payload), attempts, error), ', ' ORDER BY "offset") FROM dead_letters WHERE "group" = _group
$$;

SELECT pg_temp.create_topic('t', 1), pgcursus.alter_topic('t', settings => '{"retention.bytes": 0}') \g /dev/null
SELECT pg_temp.append('t', ARRAY[p || p]) FROM unnest('{a,b,c,d,e}'::text[]) p \g /dev/null
SELECT configure_queue('g', topic => 't', max_hold => '7 days'), configure_queue('other', max_hold => '7 days'), advance_clock('10 ms'), pg_temp.clean() \g /dev/null
SELECT is(pg_temp.start('t'), 0::bigint, 'a_queue_holds_back_retention_before_its_first_take');
SELECT advance_clock('1 ms') \g /dev/null
SELECT ok((SELECT held_since IS NOT NULL FROM queues) AND (SELECT held_seconds > 0 FROM group_lag_stats(9)), 'the_hold_is_visible');
SELECT pg_temp.work('g', 't', 1) \g /dev/null
SELECT retry(receipt, '1 h', 'busy') FROM take('g', 't') \g /dev/null
SELECT pg_temp.work('g', 't', 1), pg_temp.clean() FROM take('g', 't') \g /dev/null
SELECT is(pg_temp.start('t'), 2::bigint, 'retention_passes_a_delayed_job_and_stops_at_a_running_one');
UPDATE queue_holds SET held_since = now() - interval '8 days';
UPDATE job_copies SET copied_at = now() - interval '8 days';
SELECT after_restore(), pg_temp.clean() \g /dev/null
SELECT is((pg_temp.start('t'), pg_temp.letters('g'))::text, '(2,)', 'the_age_of_a_backup_does_not_count_toward_max_hold');
UPDATE job_copies SET copied_at = now() - interval '8 days';
UPDATE queue_holds SET held_since = now() - interval '8 days';
SELECT pg_temp.clean() \g /dev/null
SELECT is(pg_temp.letters('g'), 'bb*1 not settled before retention; last error: busy, cc*1 not settled before retention, '
          'ee*0 not settled before retention', 'delayed_leased_and_new_jobs_are_dead_lettered_after_max_hold');
SELECT is((SELECT (pg_temp.start('t'), waiting + taken + delayed, held_since)::text FROM queues), '(5,0,)', 'retention_then_continues');

SELECT take('other', 't') \g /dev/null
SELECT is(ARRAY[redrive('other', 't'), redrive('g', 't'), redrive('g', 't')], '{0,3,0}', 'dead_letters_return_once_and_to_their_group');
SELECT is(pg_temp.letters('g'), NULL, 'redriven_jobs_leave_the_view');
SELECT is(pg_temp.work('other', 't'), NULL, 'no_other_queue_receives_them');
SELECT reject(receipt, 'again') FROM take('g', 't') \g /dev/null
SELECT is(pg_temp.work('g', 't'), '2:cc*1 4:ee*1', 'redriven_jobs_need_no_source_record');
SELECT is(pg_temp.letters('g'), 'bb*1 again', 'a_redriven_job_can_fail_again');
SELECT is((SELECT count(*) FROM job_copies), 0::bigint, 'settled_jobs_leave_no_copies');

-- An abandoned queue with more segments and jobs than one step handles.
SELECT pg_temp.append('t', '{x,y,z}') FROM generate_series(1, 450) \g /dev/null
SELECT remove_group('g'), advance_clock('10 ms'), pg_temp.clean() \g /dev/null
UPDATE queue_holds SET held_since = now() - interval '8 days';
SELECT pg_temp.clean(), pg_temp.relay() \g /dev/null
SELECT is((SELECT (count(*), count(DISTINCT "offset"), pg_temp.start('t'))::text FROM dead_letters WHERE "group" = 'other'),
          '(1350,1350,1355)', 'one_max_hold_frees_the_whole_partition');
SELECT is(redrive('other', 't'), 1350::bigint, 'redrive_has_no_limit');
SELECT is((SELECT count(*) FROM take('other', 't', 9999)), 1350::bigint, 'all_are_delivered');
SELECT pg_temp.append('t', '{new}'), advance_clock('10 ms'), pg_temp.clean() \g /dev/null
SELECT is(pg_temp.start('t'), 1355::bigint, 'a_later_hold_has_its_own_max_hold');
UPDATE topic_definitions SET configs = configs - 'retention.bytes' WHERE name = 't';
SELECT pg_temp.clean() \g /dev/null
SELECT is_empty('SELECT FROM queue_holds', 'a_hold_ends_when_the_limit_is_raised');

-- A queue that keeps up, but always has a job in a backoff
SELECT pg_temp.create_topic('b', 1), pgcursus.alter_topic('b', settings => '{"retention.bytes": 0}'), configure_queue('b', topic => 'b', max_hold => '7 days') \g /dev/null
CREATE FUNCTION pg_temp.fail_then(_payload text, _days int) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.append('b', ARRAY[_payload]);
  SELECT retry(receipt, '1 h', 'busy'), advance_clock('10 ms') FROM take('b', 'b');
  SELECT pg_temp.clean();
  UPDATE queue_holds SET held_since = held_since - _days * interval '1 day';
  UPDATE job_copies SET copied_at = copied_at - _days * interval '1 day' WHERE letter_offset IS NULL;
$$;
SELECT pg_temp.fail_then('first', 4), pg_temp.fail_then('second', 2), run_job_now('b', 'b', -1), pg_temp.work('b', 'b'),
       pg_temp.fail_then('third', 2), pg_temp.clean() \g /dev/null
SELECT is(pg_temp.letters('b'), NULL, 'a_job_does_not_inherit_the_hold_of_an_earlier_one');
SELECT pg_temp.fail_then('fourth', 4), pg_temp.clean() \g /dev/null
SELECT is(pg_temp.letters('b'), 'second*1 not settled before retention; last error: busy', 'each_job_has_its_own_max_hold');
SELECT remove_group('b') \g /dev/null

-- Compaction
SELECT pg_temp.create_topic('c', 1, _cleanup_policy => 'compact') \g /dev/null
SELECT pg_temp.append('c', ARRAY[p], _keys => '{k}') FROM unnest('{a,b,c,d}'::text[]) p \g /dev/null
SELECT pg_temp.work('k', 'c', 1), advance_clock('10 ms'), pg_temp.clean() \g /dev/null
SELECT is(pg_temp.contents('c'), '1:b 2:c 3:d', 'compaction_stops_at_an_unsettled_job');
SELECT is((SELECT cleanup FROM queue_holds), 'compaction', 'and_that_is_a_hold');
SELECT pg_temp.work('k', 'c'), pg_temp.clean() \g /dev/null
SELECT is((pg_temp.contents('c'), (SELECT count(*) FROM queue_holds))::text, '(3:d,0)', 'compaction_resumes_when_the_jobs_are_settled');

-- A dead letter returns between the leased records of one delivery.
SELECT pg_temp.create_topic('u', 1) \g /dev/null
SELECT pg_temp.append('u', '{a,b,c,d}') \g /dev/null
CREATE TEMP TABLE taken AS SELECT array_agg(receipt ORDER BY "offset") AS r FROM take('h', 'u', 100);
SELECT pg_temp.append('u', '{e}') \g /dev/null
SELECT acknowledge(r[2]) FROM taken \g /dev/null
SELECT dead_letter_records(d, '{[1,2)}', 'lost') FROM queue_deliveries d WHERE d.offsets = '{[0,1),[2,4)}' \g /dev/null
SELECT pg_temp.relay() \g /dev/null
SELECT is(redrive('h', 'u'), 1::bigint, 'a_dead_letter_is_redriven_into_a_gap');
SELECT is((SELECT acknowledge(r[3]) FROM taken), 1, 'its_neighbours_stay_leased');
SELECT reject(receipt, 'late') FROM take('h', 'u') \g /dev/null

-- DeleteRecords
SELECT trim_partition((SELECT log_id FROM topic_definition('u')), 0, -1) \g /dev/null
SELECT is((SELECT details -> 'unsettled_jobs' FROM audit_events WHERE operation = 'delete_records'), '{"h": 3}',
          'delete_records_counts_the_jobs_that_it_removes');

-- The topic is re-created, so the dead letter's offset belongs to another record.
SELECT pg_temp.relay(), delete_topic('u', false) \g /dev/null
SELECT pg_temp.create_topic('u', 1) \g /dev/null
SELECT pg_temp.append('u', '{v,w}') \g /dev/null
SELECT throws_ok($$SELECT redrive('h', 'u')$$, '42704', 'group "h" is not a work queue of topic "u"', 'an_unknown_queue_is_an_error');
SELECT configure_queue('h', topic => 'u') \g /dev/null
SELECT is((redrive('h', 'u'), pg_temp.letters('h'))::text, '(0,"b*1 late")', 'a_dead_letter_does_not_replace_another_job');
SELECT is(pg_temp.work('h', 'u'), '0:v*1 1:w*1', 'the_new_jobs_are_delivered');
SELECT is((redrive('h', 'u'), pg_temp.work('h', 'u'))::text, '(1,1:b*1)', 'and_then_the_dead_letter');
SELECT * FROM finish();
ROLLBACK;
