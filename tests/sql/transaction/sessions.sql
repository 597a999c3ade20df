-- Several transactions in one producer epoch, and offsets of several groups in one transaction.
BEGIN;
\ir ../helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic(t, n) FROM (VALUES ('t', 1), ('u', 1)) AS v (t, n) \g /dev/null

CREATE FUNCTION pg_temp.said(_response transaction_result) RETURNS text LANGUAGE sql AS $$
  SELECT coalesce((_response).error_code, concat_ws(' ', CASE WHEN (_response).more THEN 'more' END, (_response).state,
                                               (_response).producer_epoch, (_response).offsets))
$$;
CREATE FUNCTION pg_temp.number(_id text DEFAULT 'tx') RETURNS bigint LANGUAGE sql AS $$
  SELECT producer_number(pg_temp.producer(_id), coalesce((SELECT p.session_epoch FROM current_producer(_id) p), 0))
$$;
CREATE FUNCTION pg_temp.session(_epoch bigint DEFAULT NULL, _id text DEFAULT 'tx') RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.said(init_producer_epoch(_id, pg_temp.number(_id), _epoch, 60000, 100, 200))
$$;
CREATE FUNCTION pg_temp.next(_epoch bigint) RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.said(begin_next_transaction('tx', pg_temp.number(), _epoch, 200))
$$;
CREATE FUNCTION pg_temp.ends(_epoch bigint, _commit boolean) RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.said(end_producer_transaction('tx', pg_temp.number(), _epoch, _commit, NULL, 200))
$$;
CREATE FUNCTION pg_temp.ends_session(_epoch bigint, _commit boolean) RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.said(end_transaction_and_bump('tx', pg_temp.number(), _epoch, _commit, NULL, 200))
$$;
CREATE FUNCTION pg_temp.epochs() RETURNS text LANGUAGE sql AS $$
  SELECT format('%s of session %s', p.producer_epoch, p.session_epoch) FROM producers p WHERE p.transactional_id = 'tx'
$$;

SELECT is(pg_temp.session(), '0', 'the_first_initialization_gives_epoch_0');
SELECT is(pg_temp.next(0), 'open', 'a_transaction_begins');
SELECT is(pg_temp.next(0), 'open', 'a_retried_begin_finds_the_transaction');
SELECT is(pg_temp.ends(0, true), 'committed 0', 'the_transaction_commits');
SELECT is(pg_temp.ends(0, true), 'committed 0', 'a_retried_end_finds_the_transaction_ended');
SELECT is(pg_temp.ends(0, false), 'transaction_already_committed', 'the_opposite_outcome_is_rejected');
SELECT is(pg_temp.next(0), 'open', 'the_next_one_follows_in_the_same_epoch');
SELECT is(pg_temp.epochs(), '1 of session 0', 'each_has_a_number_of_its_own');
SELECT is((SELECT array_agg((x.producer_epoch, x.session_epoch, x.state)::text ORDER BY x.producer_epoch) FROM transactions x),
          '{"(0,0,committed)","(1,0,open)"}', 'both_are_shown_with_their_epoch');

SELECT is(pg_temp.session(0), 'aborted 1 0', 'passing_the_current_epoch_returns_the_next');
SELECT is((SELECT x.state FROM transactions x WHERE x.producer_epoch = 1), 'aborted', 'the_open_transaction_is_aborted');
SELECT is(pg_temp.session(0), '1', 'and_a_retry_after_a_lost_response_returns_the_same');
SELECT is(pg_temp.error_of('SELECT pg_temp.session(7)') ->> 'code', 'producer_fenced', 'another_epoch_is_fenced');
SELECT is(pg_temp.error_of('SELECT pg_temp.next(0)'),
          '{"code": "producer_fenced", "current_epoch": 1, "requested_epoch": 0, "transactional_id": "tx"}',
          'an_older_epoch_is_fenced');
SELECT lives_ok($$SELECT pg_temp.session(0, 'never')$$, 'an_unknown_id_starts_afresh');
DELETE FROM producers WHERE transactional_id = 'never';
SELECT is(pg_temp.session(), '2', 'a_client_without_an_epoch_gets_a_new_one');
SELECT is(pg_temp.error_of('SELECT pg_temp.session(1)') ->> 'code', 'producer_fenced', 'whose_last_one_is_fenced');
SELECT is(pg_temp.init('tx'), pg_temp.producer('tx') || ' 4', 'a_client_with_one_transaction_per_epoch_gets_the_next_epoch');
SELECT is(pg_temp.epochs(), '4 of session 3', 'the_next_epoch_fences_the_previous_one');
UPDATE producers SET session_epoch = 32767;
SELECT is(pg_temp.session(32767), '0', 'after_32767_the_epoch_is_0_with_a_new_producer_id');
SELECT is(pg_temp.next(0), 'open', 'a_transaction_begins_with_the_new_producer_id');

-- Timeouts.
UPDATE transaction_states SET deadline = now() - interval '1 s' WHERE state = 'open';
SELECT is(pg_temp.next(0), 'transaction_timed_out', 'after_the_deadline_no_other_begins');
SELECT is(pg_temp.next(0), 'transaction_timed_out', 'however_often_it_is_requested');
SELECT is(pg_temp.ends(0, true), 'transaction_timed_out', 'the_transaction_cannot_be_committed');
SELECT is(pg_temp.ends(0, false), 'aborted 0', 'the_producer_aborts_the_transaction');
SELECT is(pg_temp.next(0), 'open', 'the_next_transaction_begins_after_the_abort');

-- Offsets.
SELECT (SELECT log_id FROM topic_definition('t')) AS t, (SELECT log_id FROM topic_definition('u')) AS u \gset
CREATE FUNCTION pg_temp.add_offsets(_group text, _logs bigint[], _offsets bigint[], _member text DEFAULT NULL, _max bigint DEFAULT 10,
                              _epoch bigint DEFAULT 0, _may_begin boolean DEFAULT false)
RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.said(add_transaction_offsets('tx', pg_temp.number(), _epoch, _may_begin, _group, _member,
                                      CASE WHEN _member IS NOT NULL THEN 1 END, false, _logs, array_fill(0, ARRAY[cardinality(_logs)]),
                                      _offsets, NULL, array_fill('m'::text, ARRAY[cardinality(_logs)]), _max, 200))
$$;
CREATE FUNCTION pg_temp.positions(_group text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(format('%s:%s%s%s', p.topic, p.next_offset, p.metadata, CASE WHEN p.is_staged THEN '?' END), ' ')
    FROM fetch_group_offsets(_group, NULL, NULL) p
$$;
SELECT commit_group_offsets('g', NULL, NULL, false, ARRAY[:t]::bigint[], '{0}', '{9}', NULL, NULL) \g /dev/null
SELECT is(pg_temp.add_offsets('g', ARRAY[:t, :u, 999], '{5,6,7}'), 'open 2', 'offsets_are_pending_for_existing_partitions');
SELECT is(pg_temp.add_offsets('h', ARRAY[:t], '{3}'), 'open 1', 'offsets_of_several_groups_may_be_added');
SELECT is(pg_temp.add_offsets('g', ARRAY[:t], '{4}'), 'open 1', 'the_last_one_counts');
SELECT is(pg_temp.add_offsets('g', ARRAY[:t], '{4}', 'x'), 'member_not_found', 'a_non_member_cannot_add_offsets');
SELECT is(pg_temp.error_of(format('SELECT pg_temp.add_offsets(%L, %L, %L, NULL, 3)', 'i', ARRAY[:t], '{4}')) ->> 'code', 'offsets_rejected',
          'there_is_a_limit');
SELECT is(pg_temp.positions('g'), 't:9? u:?', 'pending_offsets_are_unstable');
SELECT is(pg_temp.ends(0, true), 'committed 3', 'they_come_with_the_commit');
SELECT is(ARRAY[pg_temp.positions('g'), pg_temp.positions('h')], '{t:4m u:6m,t:3m}', 'lower_offsets_are_committed_too');
SELECT pg_temp.next(0) \g /dev/null
SELECT pg_temp.add_offsets('g', ARRAY[:t], '{8}') \g /dev/null
SELECT pg_temp.ends(0, false) \g /dev/null
SELECT is(pg_temp.positions('g'), 't:4m u:6m', 'an_abort_leaves_them');
SELECT is(pg_temp.add_offsets('g', ARRAY[:t], '{8}'), 'offsets_rejected', 'offsets_cannot_be_added_without_a_transaction');
SELECT is(pg_temp.error_of('SELECT begin_next_transaction(''tx'', 1, 0, 200)') ->> 'code', 'producer_not_found',
          'another_producer_id_is_not_found');

-- Records: sequence numbers continue across the transactions of an epoch.
CREATE FUNCTION pg_temp.put(_epoch bigint, _sequence bigint, _may_begin boolean DEFAULT false, _topic text DEFAULT 't')
RETURNS text LANGUAGE sql AS $$
  SELECT CASE a.status WHEN 'no_transaction' THEN 'not found' WHEN 'fenced' THEN 'fenced'
                       WHEN 'not_open' THEN 'not open ' || a.current_value
                       WHEN 'transaction_timed_out' THEN 'timed out' ELSE pg_temp.outcome(a) END
    FROM pg_temp.append_in_transaction('tx', pg_temp.number(), _epoch, _topic, _sequence, '{a,b}',
                                       jsonb_build_object('may_begin', _may_begin)) a
$$;
SELECT is(pg_temp.put(0, 1), 'not open 4', 'a_batch_needs_a_transaction');
SELECT is(pg_temp.next(0), 'open', 'the_transaction_begins');
SELECT is(pg_temp.put(0, 1), 'appended 0-1', 'the_transaction_accepts_the_batch');
SELECT is(pg_temp.put(0, 1), 'duplicate of 1', 'once');
SELECT is(pg_temp.stable('t', 0), '0 of 2', 'it_is_not_readable_yet');
SELECT is((SELECT (x.partitions, x.messages)::text FROM transactions x WHERE x.state = 'open'), '({t/0},)', 'its_partitions_are_listed');
SELECT is(pg_temp.ends(0, true), 'committed 0', 'the_transaction_is_committed');
SELECT is(pg_temp.stable('t', 0), '3 of 3', 'the_commit_writes_a_marker');
SELECT pg_temp.next(0) \g /dev/null
SELECT is(pg_temp.put(0, 3), 'appended 3-4', 'the_next_transaction_continues_the_sequence');
SELECT is(pg_temp.put(1, 5), 'fenced', 'another_epoch_is_rejected');
SELECT results_eq($$SELECT DISTINCT r.producer_epoch, r.transaction_state FROM raw_records r WHERE r.topic = 't' ORDER BY 1$$,
                  $$SELECT x.producer_epoch, x.state FROM transactions x WHERE x.partitions <> '{}' ORDER BY 1$$,
                  'records_have_the_number_of_their_transaction');
UPDATE transaction_states SET deadline = now() - interval '1 s' WHERE state = 'open';
SELECT is(pg_temp.put(0, 5), 'timed out', 'a_request_after_the_timeout_is_rejected');
SELECT is(pg_temp.ends(0, false), 'aborted 0', 'the_timed_out_transaction_is_aborted');

-- An epoch for each transaction.
SELECT is(pg_temp.session(0), '1', 'the_producer_gets_a_new_epoch');
SELECT is(pg_temp.put(1, 1, true), 'appended 6-7', 'begins_its_transaction_with_a_batch');
SELECT is(pg_temp.put(1, 1, true, 'u'), 'appended 0-1', 'other_batches_join_the_transaction');
SELECT is(pg_temp.ends_session(1, true), 'committed 2 0', 'all_batches_end_with_the_transaction');
SELECT is(pg_temp.ends_session(1, true), 'committed 2', 'a_retried_commit_gets_the_same_result');
SELECT is(pg_temp.ends_session(1, false), 'transaction_already_committed', 'a_committed_transaction_cannot_be_aborted');
SELECT is(pg_temp.put(1, 3, true), 'fenced', 'a_late_batch_does_not_enter_the_next_transaction');
SELECT is(pg_temp.put(2, 2, true), 'wrong first, expected 1 got 2', 'a_new_epoch_restarts_the_sequences');
SELECT is(pg_temp.add_offsets('g', ARRAY[:t], '{5}', _epoch => 2, _may_begin => true), 'open 1', 'offsets_begin_one_too');
SELECT is(pg_temp.ends_session(2, false), 'aborted 3 1', 'an_abort_raises_the_epoch');
SELECT is(pg_temp.ends_session(3, false), 'aborted 4 0', 'an_empty_abort_raises_the_epoch');
SELECT is(pg_temp.ends_session(4, true), 'transaction_not_begun', 'a_transaction_that_has_not_begun_cannot_be_committed');

-- Describing transactions.
SELECT is(pg_temp.put(4, 1, true), 'appended 9-10', 'one_is_open');
SELECT is((SELECT (d.epoch, d.state, d.topics, d.partitions)::text FROM describe_transactional_ids('{tx,missing}') d), '(4,open,{t},{0})',
          'a_transactional_id_is_described');
SELECT results_eq($$SELECT p.producer, p.epoch, p.last_sequence, p.first_offset FROM topic_definition('t') d,
                           partition_producers(d.log_id, 0) p$$, format('VALUES (%s::bigint, 4::bigint, 2::bigint, 9::bigint)', pg_temp.number()),
                  'the_producers_of_a_partition_are_described');
SELECT is(ARRAY(SELECT l.transactional_id FROM list_transactional_ids(s, p, a) l), w, 'transactional_ids_are_found_by_' || n)
  FROM (VALUES ('state', '{open}'::text[], NULL::bigint[], NULL::bigint, '{tx}'::text[]), ('another_state', '{empty}', NULL, NULL, '{}'),
               ('producer', NULL, ARRAY[pg_temp.number()], NULL, '{tx}'), ('another', NULL, '{1}', NULL, '{}'),
               ('age', NULL, NULL, 0, '{tx}'), ('more_age', NULL, NULL, 60000, '{}')) v (n, s, p, a, w);

-- Several transactions in one epoch, each started by its first request.
SELECT pg_temp.session(4) \g /dev/null
SELECT is(ARRAY[pg_temp.put(5, 1, true), pg_temp.ends(5, true), pg_temp.put(5, 3), pg_temp.put(5, 3, true)],
          '{appended 12-13,committed 0,not open 3,appended 15-16}', 'a_batch_begins_the_next_one_if_it_may');
SELECT is(ARRAY[pg_temp.ends(5, false), pg_temp.add_offsets('g', ARRAY[:t], '{5}', _epoch => 5, _may_begin => true)], '{aborted 0,open 1}',
          'offsets_begin_the_next_transaction');
UPDATE transaction_states SET deadline = now() - interval '1 s' WHERE state = 'open';
SELECT is(ARRAY[pg_temp.put(5, 5, true), pg_temp.ends(5, false)], '{timed out,aborted 1}',
          'not_before_the_producer_has_seen_the_previous_timeout');
SELECT * FROM finish();
ROLLBACK;
