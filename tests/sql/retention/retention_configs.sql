-- The topic configs for retention and segments, with Kafka's meaning. The broker's segments never close by themselves.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();

-- Returns a topic's offset bounds after some time. concurrency/retention_schedule.py tests the same for idle
-- partitions.
CREATE FUNCTION pg_temp.after(_time interval, _topic text, _hours bigint DEFAULT 168, _bytes bigint DEFAULT -1)
RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.retain(_hours, _bytes, 1000000);
  SELECT pg_temp.let_pass(_time);
  SELECT pg_temp.retain(_hours, _bytes, 1000000);
  SELECT pg_temp.bounds(_topic);
$$;
CREATE FUNCTION pg_temp.fill(_topic text, _count int) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.append(_topic, ARRAY[repeat('x', 100)]) FROM generate_series(1, _count)
$$;
CREATE FUNCTION pg_temp.dated(_topic text, _ahead interval) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.append(_topic, '{x}', _timestamps => ARRAY[unix_ms(clock_timestamp() + _ahead)])
$$;

-- The largest values are in place throughout: they must neither remove anything nor disturb the other topics.
SELECT pg_temp.make('largest', (SELECT jsonb_object_agg(c, 9223372036854775807) || '{"cleanup.policy": "delete,compact"}'
  FROM unnest('{retention.ms,retention.bytes,segment.ms,segment.jitter.ms,min.compaction.lag.ms,max.compaction.lag.ms,
                delete.retention.ms,message.timestamp.after.max.ms,message.timestamp.before.max.ms}'::text[]) c)),
       (SELECT count(*) FROM pg_temp.create_topic('hours', 1, _retention_hours => 9223372036854775807, _retention_bytes => 9223372036854775807)),
       pg_temp.make('forever', '{"retention.ms": -1, "retention.bytes": -1, "segment.ms": 1}') \g /dev/null
SELECT pg_temp.append(t, '{1,2}', _keys => '{k,k}', _timestamps => ARRAY[ms, ms])
  FROM unnest('{largest,hours,forever}'::text[]) t, unnest('{-9223372036854775808,9223372036854775807}'::bigint[]) ms \g /dev/null

-- retention.ms
SELECT pg_temp.make('quiet', '{"retention.ms": 3600000}'), pg_temp.fill('quiet', 1) \g /dev/null
SELECT pg_temp.after('30 minutes', 'quiet'), pg_temp.fill('quiet', 1) \g /dev/null
SELECT is(pg_temp.after('45 minutes', 'quiet'), '0-2', 'the_active_segment_stays_while_one_record_has_not_expired');
SELECT is(pg_temp.after('20 minutes', 'quiet'), '2-2', 'an_expired_active_segment_is_removed');
SELECT is(pg_temp.outcome(pg_temp.append('quiet', '{x}')), 'appended 2-2', 'offsets_continue_after_it');
SELECT pg_temp.after('5 minutes', 'quiet'), pg_temp.alter('quiet', '{"retention.ms": 0}') \g /dev/null
SELECT is(pg_temp.after('0', 'quiet'), '3-3', 'retention_ms_0_purges_a_quiet_topic');
SELECT pg_temp.alter('quiet', '{"retention.ms": -1}'), pg_temp.fill('quiet', 1) \g /dev/null
SELECT is(pg_temp.after('2 hours', 'quiet', 1), '3-4', 'retention_ms_overrides_the_broker');
SELECT pg_temp.alter('quiet', '{"retention.ms": null}') \g /dev/null
SELECT is(pg_temp.after('0', 'quiet', 1), '4-4', 'deleting_retention_ms_applies_the_limit_of_the_broker');

SELECT (SELECT count(*) FROM pg_temp.create_topic('own', 1, _retention_hours => 1)), (SELECT count(*) FROM pg_temp.create_topic('inherits', 1)),
       create_topic('sql', 1, '{"retention.ms": 3600000, "retention_bytes": 0}') \g /dev/null
SELECT pg_temp.fill(t, 1) FROM unnest('{own,inherits,sql}'::text[]) t \g /dev/null
SELECT is(pg_temp.after('5 minutes', 'sql', 1), '0-1', 'retention_bytes_0_in_sql_is_the_limit_of_the_broker');
SELECT is(pg_temp.after('2 hours', 'sql', 1), '1-1', 'retention_ms_acts_when_set_in_sql');
SELECT is(pg_temp.bounds('own') || ' ' || pg_temp.bounds('inherits'), '1-1 1-1', 'the_same_rule_applies_to_topics_of_crs2');

-- Record timestamps.
SELECT pg_temp.make(t, '{"retention.ms": 600000}') FROM unnest('{past,future,wrong}'::text[]) t \g /dev/null
SELECT pg_temp.dated('past', '-1 year'), pg_temp.dated('future', '40 minutes'), pg_temp.fill('future', 1),
       pg_temp.dated('wrong', '100 years') \g /dev/null
SELECT is(pg_temp.after('5 minutes', 'past'), '0-1', 'an_old_timestamp_does_not_shorten_retention');
SELECT is(pg_temp.after('40 minutes', 'future'), '0-2', 'a_record_stays_until_its_timestamp_has_expired');
SELECT is(pg_temp.after('10 minutes', 'future'), '2-2', 'a_record_is_removed_once_its_timestamp_has_expired');
SELECT is(pg_temp.after('20 minutes', 'wrong'), '1-1', 'a_timestamp_counts_only_up_to_the_allowed_lead');

SELECT pg_temp.make('stamped', '{"message.timestamp.type": "LogAppendTime"}') \g /dev/null
SELECT publish_now('stamped', 'k', 'v', created_at => '2001-01-01') \g /dev/null
SELECT is((SELECT r."timestamp" FROM read('stamped', 0) r), (SELECT r.appended_at FROM read('stamped', 0) r),
          'log_append_time_applies_to_records_from_sql');

-- An open transaction.
SELECT pg_temp.make('open', '{"retention.ms": 1000}'), pg_temp.init('id') \g /dev/null
SELECT begin_transaction('id', pg_temp.producer('id'), 0, 600000), pg_temp.add('id', 0, 'open', 0, 1, 'x') \g /dev/null
SELECT is(pg_temp.after('5 minutes', 'open'), '0-1', 'an_open_transaction_keeps_an_expired_segment');
SELECT pg_temp.finish('id', 0, true) \g /dev/null
SELECT is(pg_temp.after('5 minutes', 'open'), '2-2', 'the_segment_is_removed_when_the_transaction_ends');

-- retention.bytes and segment.bytes
SELECT pg_temp.make('sized', '{"retention.bytes": 450, "segment.bytes": 200}'), pg_temp.fill('sized', 9) \g /dev/null
SELECT is(pg_temp.after('5 minutes', 'sized'), '4-9', 'retention_bytes_never_goes_below_the_limit');
SELECT is(pg_temp.segments('sized'), '4-6:200 6-8:200 8+100', 'segment_bytes_sets_the_size_of_segments');
SELECT pg_temp.alter('sized', '{"retention.bytes": 300}') \g /dev/null
SELECT is(pg_temp.after('5 minutes', 'sized'), '6-9', 'it_may_reach_the_limit_exactly');
SELECT (SELECT count(*) FROM pg_temp.create_topic('sized', _retention_bytes => 250)) \g /dev/null
SELECT is(pg_temp.after('5 minutes', 'sized'), '6-9', 'a_limit_set_through_crs2_is_a_floor_too');
SELECT pg_temp.alter('sized', '{"retention.bytes": 0}') \g /dev/null
SELECT is(pg_temp.after('0', 'sized'), '9-9', 'retention_bytes_0_keeps_nothing');
SELECT pg_temp.alter('sized', '{"retention.bytes": null}'), pg_temp.fill('sized', 5) \g /dev/null
SELECT is(pg_temp.after('0', 'sized', _bytes => 250), '11-14', 'the_limit_of_the_broker_is_a_floor_too');

-- segment.ms and segment.jitter.ms
SELECT pg_temp.make('rolls'), pg_temp.fill('rolls', 1), pg_temp.after('5 minutes', 'rolls'),
       pg_temp.alter('rolls', '{"segment.ms": 600000}'), pg_temp.after('4 minutes', 'rolls') \g /dev/null
SELECT alike(pg_temp.segments('rolls'), '% 0+100', 'a_segment_is_active_for_segment_ms');
SELECT pg_temp.after('2 minutes', 'rolls') \g /dev/null
SELECT is(pg_temp.segments('rolls'), '0-1:100 1+0', 'segment_ms_acts_when_set_on_a_quiet_topic');
SELECT create_topic('jitter', 40, '{"segment.ms": 3600000, "segment.jitter.ms": 1800000}') \g /dev/null
SELECT pg_temp.append('jitter', '{x}', p) FROM generate_series(0, 39) p \g /dev/null
CREATE FUNCTION pg_temp.rolled_after(_time interval) RETURNS bigint LANGUAGE sql AS $$
  SELECT pg_temp.after(_time, 'jitter');
  SELECT count(*) FROM log_segments s JOIN topic_definitions t USING (log_id) WHERE t.name = 'jitter';
$$;
SELECT is(pg_temp.rolled_after('25 minutes'), 0::bigint, 'jitter_takes_at_most_segment_jitter_ms_off');
SELECT ok(pg_temp.rolled_after('20 minutes') <@ int8range(5, 35), 'jitter_spreads_the_partitions');
SELECT is(pg_temp.rolled_after('16 minutes'), 40::bigint, 'jitter_never_delays_a_roll');

-- Clock steps.
SELECT pg_temp.make('ahead', '{"retention.ms": 3600000}'), pg_temp.fill('ahead', 1), pg_temp.after('5 minutes', 'ahead') \g /dev/null
SELECT (SELECT count(*) FROM pg_temp.create_topic('crs2', 1, _retention_hours => 1)), pg_temp.fill('crs2', 1) \g /dev/null
SELECT is(pg_temp.after('-1 year', 'ahead'), '0-1', 'a_clock_that_steps_back_removes_nothing');
SELECT is(pg_temp.after('30 minutes', 'ahead'), '0-1', 'records_from_the_future_stay_for_the_whole_period');
SELECT is(pg_temp.after('1 year -30 minutes', 'ahead'), '0-1', 'future_records_stay_when_the_clock_is_corrected');
SELECT pg_temp.after('-1 year', 'ahead'), pg_temp.fill('ahead', 1) \g /dev/null
SELECT is(pg_temp.after('30 minutes', 'ahead'), '0-2', 'a_second_step_starts_the_period_again');
SELECT is(pg_temp.after('40 minutes', 'ahead'), '2-2', 'records_from_the_future_expire_and_do_not_block_later_ones');
SELECT is(pg_temp.bounds('crs2'), '1-1', 'future_records_expire_in_crs2_topics');

SELECT pg_temp.after('50 years', 'largest'), pg_temp.compacted(0) \g /dev/null
SELECT is((SELECT count(*) FROM records r WHERE r.topic IN ('largest', 'hours', 'forever')), 12::bigint,
          'the_largest_values_keep_everything');
SELECT lives_ok($$SELECT topic_size_stats(), show_topic('hours')$$, 'the_largest_hours_can_be_shown');
SELECT * FROM finish();
ROLLBACK;
