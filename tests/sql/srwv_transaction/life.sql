-- SRWV cross-topic transactions, whose writes are buffered in the database until commit.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('t', 2), pg_temp.create_topic('u', 1) \g /dev/null
CREATE FUNCTION pg_temp.start(_timeout_ms bigint DEFAULT 60000) RETURNS text LANGUAGE sql AS $$
  SELECT begin_srwv_transaction('p', _timeout_ms)
$$;
CREATE FUNCTION pg_temp.add(_id text, _topic text, _partition int, _text text, _most int DEFAULT 1000, _bytes bigint DEFAULT 1000000)
RETURNS text LANGUAGE sql AS $$
  SELECT format('%s %s', a.state, a.writes)
    FROM topic_definition(_topic) d,
         add_srwv_transaction_write(_id, d.log_id, _partition, CASE WHEN _text = 'k' THEN '\x6b'::bytea END, convert_to(_text, 'UTF8'),
                         _most, _bytes) a
$$;
CREATE FUNCTION pg_temp.end(_id text, _rejection text DEFAULT NULL, _min_insync int DEFAULT 1) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', c.state, c.topics, c.records, c.reason, c.partitions, c.end_offsets)
    FROM commit_srwv_transaction(_id, _rejection, _min_insync) c
$$;
CREATE FUNCTION pg_temp.contents() RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(format('%s/%s:%s=%s', r.topic, r.partition, convert_from(r.key, 'UTF8'), left(convert_from(r.payload, 'UTF8'), 3)), ' '
                    ORDER BY r.topic, r.partition, r."offset") FROM raw_records r
$$;

SELECT pg_temp.start() AS id \gset
SELECT is(:'id' ~ '^[0-9a-f]{32}$', true, 'an_id_is_32_digits');
SELECT is(ARRAY(SELECT pg_temp.add(:'id', v.topic, v.partition, v.text)
                  FROM (VALUES ('u', 0, 'a'), ('t', 1, 'k'), ('t', 0, 'c'), ('u', 0, 'd')) v (topic, partition, text)),
          '{open 1,open 2,open 3,open 4}'::text[], 'writes_are_counted');
SELECT is(pg_temp.contents(), NULL::text, 'uncommitted_writes_are_in_no_topic');
SELECT is(ARRAY(SELECT c.topic FROM srwv_transaction_topics(:'id') c ORDER BY 1), '{t,u}'::text[], 'the_target_partitions_are_returned');
SELECT is(pg_temp.end(:'id'), 'committed 2 4 {0,1,0} {1,1,2}', 'the_commit_writes_them');
SELECT is(pg_temp.contents(), 't/0:=c t/1:k=k u/0:=a u/0:=d', 'writes_are_appended_in_order');
SELECT is(pg_temp.end(:'id'), 'committed 2 4', 'a_retry_returns_the_same_result');
SELECT is(pg_temp.end(:'id', 'no'), 'committed 2 4', 'regardless_of_later_changes');
SELECT is(pg_temp.contents(), 't/0:=c t/1:k=k u/0:=a u/0:=d', 'a_repeated_commit_writes_nothing_twice');
SELECT is(pg_temp.add(:'id', 't', 0, 'e'), 'committed 0', 'an_ended_transaction_accepts_no_writes');
SELECT abort_srwv_transaction(:'id') \g /dev/null
SELECT is(pg_temp.end(:'id'), 'committed 2 4', 'an_ended_transaction_cannot_be_aborted');

SELECT pg_temp.start() AS id \gset
SELECT is(pg_temp.end(:'id'), 'committed 0 0', 'an_empty_one_commits');
SELECT pg_temp.start() AS id \gset
SELECT is(ARRAY[pg_temp.add(:'id', 't', 0, 'a', 1), pg_temp.add(:'id', 't', 0, 'b', 1), pg_temp.add(:'id', 't', 0, 'b', 9, 1)],
          '{open 1,full 1,full 1}', 'writes_and_bytes_are_limited');
SELECT abort_srwv_transaction(:'id') \g /dev/null
SELECT is(ARRAY[pg_temp.add(:'id', 't', 0, 'b'), pg_temp.end(:'id'), pg_temp.end('x')], '{aborted 0,aborted,""}',
          'an_aborted_one_is_over_and_another_unknown');

-- Large transactions.
SELECT pg_temp.start() AS id \gset
SELECT count(pg_temp.add(:'id', 't', 0, n || repeat('x', 1000))) FROM generate_series(1, 600) n \g /dev/null
SELECT is(pg_temp.end(:'id'), 'committed 1 600 {0,0,0} {262,523,601}', 'the_log_gets_rows_of_some_256_KiB');
SELECT is((SELECT count(*) FROM raw_records r WHERE r.topic = 't' AND r.partition = 0 AND r."offset" > 0
                                            AND convert_from(r.payload, 'UTF8') <> r."offset" || repeat('x', 1000)), 0::bigint,
          'later_writes_are_in_order_too');

-- Rejected commits.
SELECT pg_temp.start() AS id \gset
SELECT pg_temp.add(:'id', 't', 0, 'a'), pg_temp.add(:'id', 'u', 0, 'a') \g /dev/null
SELECT throws_ok(format('SELECT pg_temp.end(%L, NULL, 3)', :'id'), '53000', NULL,
                 'with_too_few_replicas_it_fails_and_stays_open');
SELECT count(*) FROM truncate_topic('u', NULL) \g /dev/null
SELECT is(pg_temp.end(:'id'), 'rejected a topic was truncated or deleted after it was written to', 'topics_must_be_unchanged');
SELECT is(pg_temp.end(:'id'), 'rejected a topic was truncated or deleted after it was written to', 'the_rejection_is_final');
SELECT is((SELECT count(*) FROM srwv_transaction_writes), 0::bigint, 'a_rejected_transaction_leaves_nothing');
SELECT pg_temp.start() AS id \gset
SELECT is(pg_temp.end(:'id', 'not allowed'), 'rejected not allowed', 'the_broker_may_reject_the_commit');

-- Timeouts.
SELECT pg_temp.start(-1) AS id \gset
SELECT is(ARRAY[pg_temp.add(:'id', 't', 0, 'a'), pg_temp.end(:'id')], '{timed_out 0,timed_out}', 'a_timed_out_transaction_gets_an_error');
SELECT expire_srwv_transactions() \g /dev/null
SELECT is(pg_temp.end(:'id'), 'timed_out', 'the_outcome_is_kept_for_some_time');
SELECT pg_temp.start() AS id \gset
SELECT pg_temp.add(:'id', 't', 0, 'a') \g /dev/null
UPDATE srwv_transactions SET deadline = now() - interval '2 minutes';
SELECT is(expire_srwv_transactions()::text, format('(%s,f)', 1 + (SELECT count(*) FROM srwv_transactions)), 'an_old_transaction_is_removed');
SELECT is(pg_temp.end(:'id'), '', 'its_writes_are_removed_with_it');
SELECT * FROM finish();
ROLLBACK;
