-- The topic configs for compaction, with Kafka's meaning. The broker's segments never close by themselves.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
SELECT no_plan();

-- One batch: 'k=v' is a record, 'k' a tombstone.
CREATE FUNCTION pg_temp.put(_topic text, VARIADIC _records text[]) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.append(_topic, array_agg(nullif(split_part(r, '=', 2), '')), _keys => array_agg(split_part(r, '=', 1)))
    FROM unnest(_records) r
$$;
CREATE FUNCTION pg_temp.shown(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(concat_ws('=', convert_from(r.key, 'UTF8'), convert_from(r.payload, 'UTF8')), ' ' ORDER BY r."offset")
    FROM records r WHERE r.topic = _topic
$$;
CREATE FUNCTION pg_temp.after(_time interval, _topic text) RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.let_pass(_time);
  SELECT pg_temp.compacted(0.5, 1000000);
  SELECT pg_temp.shown(_topic);
$$;
CREATE FUNCTION pg_temp.forced(_topic text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _step record;
BEGIN
  PERFORM advance_clock('1 ms');  -- a request covers only earlier records
  _step := compact_now(0, 0, 0, 1000000, 604800000);
  WHILE _step.more LOOP
    _step := compact_now(_step.next_log_id, _step.next_partition, 0, 1000000, 604800000);
  END LOOP;
  RETURN pg_temp.shown(_topic);
END
$$;
CREATE FUNCTION pg_temp.make_compacted(_topic text, _configs jsonb) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.make(_topic, '{"cleanup.policy": "compact", "segment.ms": 60000}' || _configs)
$$;

-- min.compaction.lag.ms
SELECT pg_temp.make_compacted('lag', '{"min.compaction.lag.ms": 3600000}'), pg_temp.put('lag', 'k=1'), pg_temp.put('lag', 'k=2') \g /dev/null
SELECT is(pg_temp.after('50 minutes', 'lag'), 'k=1 k=2', 'records_younger_than_the_lag_stay');
SELECT is(pg_temp.forced('lag'), 'k=1 k=2', 'compact_now_respects_the_lag');
SELECT pg_temp.put('lag', 'k=3', 'k=4') \g /dev/null
SELECT is(pg_temp.after('20 minutes', 'lag'), 'k=2 k=3 k=4', 'older_segments_are_compacted_without_the_young_ones');
SELECT pg_temp.alter('lag', '{"min.compaction.lag.ms": null}') \g /dev/null
SELECT is(pg_temp.after('0', 'lag'), 'k=4', 'deleting_the_lag_acts_at_once');

SELECT pg_temp.make_compacted('raised', '{"min.cleanable.dirty.ratio": 1}'), pg_temp.put('raised', 'a=1', 'a=2') \g /dev/null
SELECT pg_temp.after('2 hours', 'raised'), pg_temp.put('raised', 'k=1', 'k=2') \g /dev/null
SELECT is(pg_temp.after('2 minutes', 'raised'), 'a=1 a=2 k=1 k=2', 'a_dirty_ratio_of_1_is_never_exceeded');
SELECT pg_temp.alter('raised', '{"min.compaction.lag.ms": 3600000}') \g /dev/null
SELECT is(pg_temp.forced('raised'), 'a=2 k=1 k=2', 'a_raised_lag_protects_records_that_are_already_indexed');
SELECT pg_temp.alter('raised', '{"min.cleanable.dirty.ratio": 0}') \g /dev/null
SELECT is(pg_temp.after('1 hour', 'raised'), 'a=2 k=2', 'records_older_than_the_lag_are_compacted');

SELECT pg_temp.make_compacted('dated', '{"min.compaction.lag.ms": 600000}') \g /dev/null
SELECT pg_temp.append('dated', '{1,2}', _keys => '{k,k}', _timestamps => array_fill(unix_ms(now() + '30 minutes'), '{2}')) \g /dev/null
SELECT is(pg_temp.after('35 minutes', 'dated'), 'k=1 k=2', 'the_lag_counts_from_a_later_record_timestamp');
SELECT is(pg_temp.after('10 minutes', 'dated'), 'k=2', 'the_lag_from_a_record_timestamp_ends');
SELECT pg_temp.put('dated', 'k=3', 'k=4'), pg_temp.after('2 minutes', 'dated') \g /dev/null
SELECT is(pg_temp.after('-1 year', 'dated'), 'k=2 k=3 k=4', 'a_clock_that_steps_back_does_not_end_the_lag');
SELECT is(pg_temp.after('45 minutes', 'dated'), 'k=4', 'a_clock_that_steps_back_does_not_stop_compaction');
SELECT pg_temp.let_pass('1 year') \g /dev/null

-- min.cleanable.dirty.ratio is the share of bytes that have not been compacted yet.
SELECT pg_temp.make_compacted('ratio', '{"min.cleanable.dirty.ratio": 0.3}'),
       pg_temp.put('ratio', 'a=1', 'b=1', 'c=1', 'd=1', 'e=1', 'a=2') \g /dev/null
SELECT is(pg_temp.after('2 minutes', 'ratio'), 'b=1 c=1 d=1 e=1 a=2', 'a_new_log_is_dirty_however_little_can_be_removed');
SELECT pg_temp.put('ratio', 'b=2', 'c=2') \g /dev/null
SELECT is(pg_temp.after('2 minutes', 'ratio'), 'b=1 c=1 d=1 e=1 a=2 b=2 c=2', 'below_the_ratio_no_pass_runs');
SELECT pg_temp.put('ratio', 'f=1') \g /dev/null
SELECT is(pg_temp.after('2 minutes', 'ratio'), 'd=1 e=1 a=2 b=2 c=2 f=1', 'above_it_one_does');

-- max.compaction.lag.ms closes the active segment and overrides the ratio.
SELECT pg_temp.make('erase', '{"cleanup.policy": "compact", "max.compaction.lag.ms": 3600000, "min.cleanable.dirty.ratio": 1,
                               "delete.retention.ms": 7200000}'),
       pg_temp.put('erase', 'bob=1', 'ann=personal', 'ann') \g /dev/null
SELECT is(pg_temp.after('50 minutes', 'erase'), 'bob=1 ann=personal ann', 'before_the_maximum_lag_nothing_is_forced');
SELECT is(pg_temp.after('11 minutes', 'erase'), 'bob=1 ann', 'the_maximum_lag_erases_a_value_in_the_last_batch_of_a_quiet_topic');
SELECT is(pg_temp.after('5 hours', 'erase') || ' ' || pg_temp.bounds('erase'), 'bob=1 ann 0-3', 'the_last_record_stays');
SELECT pg_temp.put('erase', 'eve=1') \g /dev/null
SELECT is(pg_temp.after('61 minutes', 'erase'), 'bob=1 eve=1', 'the_last_record_is_removed_once_another_follows');
SELECT is(pg_temp.error_of($$SELECT pg_temp.alter('erase', '{"min.compaction.lag.ms": 3600001}')$$) ->> 'code',
          'invalid_topic_policy', 'the_minimum_lag_may_not_exceed_the_maximum');

-- delete.retention.ms counts from the removal of the deleted value: a consumer may have read that just before.
SELECT pg_temp.make_compacted('late', '{"delete.retention.ms": 3600000, "min.cleanable.dirty.ratio": 1}'),
       pg_temp.put('late', 'k=1'), pg_temp.put('late', 'k', 'z=1'), pg_temp.after('2 minutes', 'late') \g /dev/null
SELECT is(pg_temp.after('3 hours', 'late'), 'k z=1', 'a_tombstone_is_not_removed_together_with_its_value');
SELECT pg_temp.put('late', 'z=2'), pg_temp.let_pass('50 minutes') \g /dev/null
SELECT is(pg_temp.forced('late'), 'k z=2', 'it_stays_for_delete_retention_ms_after_that');
SELECT is(pg_temp.after('2 hours', 'late'), 'z=2', 'a_tombstone_is_removed_after_delete_retention_ms');

-- cleanup.policy, changed on a quiet topic.
SELECT pg_temp.make('changed', '{"retention.ms": 3600000, "segment.ms": 60000}'), pg_temp.put('changed', 'k=1', 'k=2'),
       pg_temp.append('changed', '{keyless}'), pg_temp.let_pass('2 minutes'), pg_temp.retain(), pg_temp.retain(),
       pg_temp.alter('changed', '{"cleanup.policy": "compact"}') \g /dev/null
SELECT is(pg_temp.after('0', 'changed'), 'k=2 keyless', 'compaction_covers_earlier_records_and_keeps_those_without_a_key');
SELECT pg_temp.let_pass('2 hours'), pg_temp.retain() \g /dev/null
SELECT is(pg_temp.shown('changed'), 'k=2 keyless', 'compact_alone_ignores_retention_ms');
SELECT pg_temp.alter('changed', '{"cleanup.policy": "delete,compact"}'), pg_temp.retain() \g /dev/null
SELECT is(pg_temp.bounds('changed'), '3-3', 'with_delete_even_the_newest_record_of_a_key_expires');
SELECT pg_temp.put('changed', 'k=3', 'k=4'), pg_temp.retain() \g /dev/null
SELECT is(pg_temp.after('2 minutes', 'changed'), 'k=4', 'compaction_continues_after_expiry');

-- A key whose earlier record compaction has already seen.
SELECT pg_temp.make_compacted('again', '{"delete.retention.ms": 3600000, "min.cleanable.dirty.ratio": 0}'),
       pg_temp.put('again', 'revived', 'deleted=1') \g /dev/null
SELECT pg_temp.after('1 second', 'again'), pg_temp.after('2 minutes', 'again'), pg_temp.put('again', 'deleted', 'revived=1') \g /dev/null
SELECT pg_temp.after('1 second', 'again'), pg_temp.after('2 minutes', 'again'), pg_temp.after('2 hours', 'again') \g /dev/null
SELECT is(pg_temp.forced('again'), 'revived=1', 'only_the_latest_record_decides_whether_a_key_expires_as_deleted');

-- With default configs, tombstones start a pass although the log is almost clean.
SELECT pg_temp.make('quiet', '{"cleanup.policy": "compact"}'),
       pg_temp.put('quiet', 'ann=old', 'bob=old', 'large=' || repeat('x', 1000), 'eve=1', 'eve=2') \g /dev/null
SELECT pg_temp.after('8 days', 'quiet'), pg_temp.put('quiet', 'ann', 'ann=new'), pg_temp.after('8 days', 'quiet') \g /dev/null
SELECT unalike(pg_temp.after('49 hours', 'quiet'), '%ann=old%', 'a_tombstone_deletes_a_value_although_its_key_has_a_new_one');
SELECT pg_temp.put('quiet', 'bob'), pg_temp.after('8 days', 'quiet') \g /dev/null
SELECT unalike(pg_temp.after('49 hours', 'quiet'), '%bob=old%', 'a_tombstone_deletes_a_value_although_it_is_the_last_record');

-- A tombstone that could not reach its key is rejected.
SELECT throws_like($$SELECT alter_topic('quiet', settings => '{"partitioner": "round_robin"}')$$, '%cannot have the partitioner round_robin%',
                   'a_compacted_topic_partitions_by_key');
SELECT throws_ok('SELECT ' || call, '22023', 'compacted topic "quiet" cannot accept a tombstone without a key', call)
  FROM unnest(ARRAY[$$publish('quiet', payload => NULL::text)$$, $$publish_now('quiet', payload => NULL::text)$$,
                    $$publish_batch('quiet', '{k,NULL}'::text[], '{v,NULL}'::text[])$$,
                    $$publish_batch_now('quiet', '{k,NULL}'::text[], '{v,NULL}'::text[])$$,
                    $$schedule('s', 'quiet', '* * * * *', payload => NULL::text)$$]) call;
SELECT * FROM finish();
ROLLBACK;
