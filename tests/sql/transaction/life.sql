-- Transaction lifecycle: producer epochs, states, markers, counts, visibility and timeouts.
BEGIN;
\ir ../helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 2) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('u', 1) \g /dev/null

-- Producer initialization.
SELECT is(pg_temp.init('tx-1'), 'txn-045ef594d81d2f21 0', 'the_first_initialization_gives_epoch_0_and_a_hashed_id');
SELECT is(pg_temp.init('tx-1'), 'txn-045ef594d81d2f21 1', 'the_next_gives_the_same_id_and_a_higher_epoch');
SELECT is(pg_temp.error_of($$SELECT init_producer_id('another', 1, 200)$$) ->> 'code', 'producer_rejected',
          'ids_are_limited');
SELECT is(pg_temp.init('tx-2'), 'txn-' || left(encode(sha256('tx-2'), 'hex'), 16) || ' 0',
          'epochs_are_per_transactional_id');
SELECT is(pg_temp.status('tx-1'), 'aborted 0 0 0', 'an_epoch_without_a_transaction_shows_aborted');
SELECT is(pg_temp.error_of($$SELECT transaction_status('never', 200)$$),
          '{"code": "producer_not_found", "reason": "transactional id never is not initialized"}',
          'an_unknown_id_is_not_found');

-- Begin.
SELECT is(pg_temp.error_of(pg_temp.begin_of('never', 0)) ->> 'code', 'producer_not_found',
          'begin_needs_an_initialized_producer');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-1', 0)),
          '{"code": "producer_fenced", "current_epoch": 1, "requested_epoch": 0, "transactional_id": "tx-1"}',
          'begin_with_a_lower_epoch_is_fenced');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-1', 2)) ->> 'code', 'epoch_not_found',
          'begin_with_a_higher_epoch_fails');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-1', 1, 'txn-0')) ->> 'code', 'producer_fenced',
          'begin_of_another_producer_is_fenced');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-1', 1)), NULL, 'begin_opens_a_transaction');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-1', 1)),
          '{"code": "producer_reinitialization_required", "epoch": 1, "transactional_id": "tx-1"}',
          'one_epoch_carries_one_transaction');
SELECT is(pg_temp.status('tx-1'), 'open 0 0 0', 'it_is_open');

-- Records: appended at once, invisible to read_committed, deduplicated by request.
SELECT is(pg_temp.add('tx-1', 1, 't', 0, 1, 'a'), 'appended 0-0', 'a_record_is_appended_at_once');
SELECT is(pg_temp.add('tx-1', 1, 't', 0, 1, 'a'), 'duplicate of 0', 'the_same_request_appends_nothing');
SELECT is(pg_temp.add('tx-1', 1, 't', 0, 1, 'b'), 'other content', 'the_same_number_with_other_content_conflicts');
SELECT is(pg_temp.add('tx-1', 1, 't', 0, 1, 'a', _key => 'k'), 'other content', 'the_key_is_content');
SELECT is(pg_temp.add('tx-1', 1, 't', 0, 1, 'b', _requested => -1), 'appended 1-1',
          'a_number_is_of_a_requested_partition');
SELECT is(pg_temp.add('tx-1', 1, 't', 1, 1, 'b', _requested => -1), 'duplicate of 1',
          'a_partition_chosen_by_the_broker_is_kept_on_retry');
SELECT is(pg_temp.add('tx-1', 1, 't', 0, 7, 'c'), 'appended 2-2', 'client_numbers_may_have_gaps');
SELECT is(pg_temp.add('tx-1', 1, 't', 1, 1, 'd'), 'appended 0-0', 'each_partition_has_its_own_sequence');
SELECT is((SELECT string_agg(format('%s:%s', r.sequence, r.transaction_state), ' ' ORDER BY r."offset")
             FROM raw_records r WHERE r.topic = 't' AND r.partition = 0), '1:open 2:open 3:open',
          'stored_sequences_count_in_the_partition');
SELECT is(pg_temp.outcome(pg_temp.append('t', '{plain}')), 'appended 3-3', 'plain_records_follow');
SELECT is(pg_temp.stable('t', 0), '0 of 4', 'the_last_stable_offset_is_the_first_open_record');
SELECT is((SELECT count(*) FROM read('t', 0)), 0::bigint, 'read_committed_stops_there');
SELECT is(pg_temp.status('tx-1'), 'open 4 2 0', 'records_and_participants_are_counted_once');

-- Fencing and states.
SELECT is(pg_temp.add('never', 0, 't', 0, 1, 'x'), 'not found', 'publish_needs_an_initialized_producer');
SELECT is(pg_temp.add('tx-1', 0, 't', 0, 1, 'x'), 'fenced, current 1', 'a_lower_epoch_is_fenced');
SELECT is(pg_temp.add('tx-1', 2, 't', 0, 1, 'x'), 'fenced, current 1', 'a_higher_epoch_is_fenced');
SELECT is(pg_temp.add('tx-2', 0, 't', 0, 1, 'x'), 'not open 0', 'publish_needs_a_begun_transaction');
SELECT is(pg_temp.add('tx-1', 1, 't', 0, 1, 'a', _log_id => 999), 'stale', 'a_stale_log_is_found');

-- Commit.
SELECT is(pg_temp.finish('tx-1', 1, true), 'committed 4 0', 'commit_reports_records_and_offsets');
SELECT is(pg_temp.contents('t'), '0:a 1:b 2:c 3:plain 4:__cursus_txn_control_marker__',
          'a_marker_follows_the_records');
SELECT is((SELECT (b.kind, b.producer_id, b.producer_epoch, b.first_sequence, b.record_count)::text
             FROM record_batches b JOIN topic_definitions d USING (log_id)
            WHERE d.name = 't' AND b.partition = 1 AND b.base_offset = 1),
          '(1,txn-marker:tx-1:1:commit,1,1,1)', 'every_touched_partition_gets_one');
SELECT is(pg_temp.stable('t', 0), '5 of 5', 'the_partition_is_stable_again');
SELECT is((SELECT string_agg(convert_from(payload, 'UTF8'), ' ' ORDER BY "offset") FROM read('t', 0)),
          'a b c plain', 'read_committed_shows_the_records_but_no_marker');
SELECT is(pg_temp.finish('tx-1', 1, true), 'committed 4 0', 'a_repeated_commit_returns_the_same_result');
SELECT is(pg_temp.finish('tx-1', 1, false), 'transaction_already_committed {"transactional_id": "tx-1"}',
          'abort_after_commit_is_rejected');
SELECT is((SELECT count(*) FROM raw_records WHERE is_control), 2::bigint, 'a_retry_writes_no_second_marker');
SELECT is(pg_temp.status('tx-1'), 'committed 4 2 0', 'the_counts_stay');
SELECT is(pg_temp.add('tx-1', 1, 't', 0, 9, 'x'), 'not open 3', 'nothing_is_added_after_the_end');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-1', 1)) ->> 'code', 'producer_reinitialization_required',
          'a_finished_epoch_cannot_begin_again');

-- Abort; ends without a transaction.
SELECT is(pg_temp.finish('tx-2', 0, true), 'transaction_aborted {"transactional_id": "tx-2"}',
          'commit_without_begin_is_rejected');
SELECT is(pg_temp.finish('tx-2', 0, false), 'aborted 0 0', 'abort_without_begin_succeeds');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-2', 0)), NULL, 'a_transaction_may_begin_after_an_empty_abort');
SELECT is(pg_temp.add('tx-2', 0, 't', 0, 1, 'lost'), 'appended 5-5', 'a_record_to_be_aborted');
SELECT is(pg_temp.finish('tx-2', 0, false), 'aborted 1 0', 'abort_reports_counts_too');
SELECT is(pg_temp.finish('tx-2', 0, false), 'aborted 1 0', 'a_repeated_abort_returns_the_same_result');
SELECT is(pg_temp.finish('tx-2', 0, true), 'transaction_aborted {"transactional_id": "tx-2"}',
          'commit_after_abort_is_rejected');
SELECT is((SELECT string_agg(convert_from(payload, 'UTF8'), ' ' ORDER BY "offset") FROM read('t', 0, 3)),
          'plain', 'aborted_records_are_never_shown');
SELECT is((SELECT kind FROM record_batches WHERE producer_id = 'txn-marker:tx-2:0:abort'), 2::smallint,
          'the_marker_is_an_abort_marker');
SELECT is(pg_temp.error_of($$SELECT pg_temp.finish('tx-2', 1, true)$$) ->> 'code', 'producer_fenced',
          'end_with_another_epoch_is_fenced');
SELECT is(pg_temp.error_of($$SELECT pg_temp.finish('never', 0, true)$$) ->> 'code', 'producer_not_found',
          'end_of_an_unknown_id_is_not_found');

-- A new epoch aborts the previous epoch's open transaction.
SELECT is(pg_temp.init('tx-2'), 'txn-' || left(encode(sha256('tx-2'), 'hex'), 16) || ' 1', 'init_producer_id_raises_the_epoch');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-2', 1)), NULL, 'begins');
SELECT is(pg_temp.add('tx-2', 1, 'u', 0, 1, 'left'), 'appended 0-0', 'the_new_epoch_appends_a_record');
SELECT is(pg_temp.stable('u', 0), '0 of 1', 'the_open_transaction_blocks_readers');
SELECT is(pg_temp.init('tx-2'), 'txn-' || left(encode(sha256('tx-2'), 'hex'), 16) || ' 2', 'a_second_init_raises_the_epoch_again');
SELECT is(pg_temp.stable('u', 0), '2 of 2', 'a_new_epoch_aborts_the_open_transaction');
SELECT is(pg_temp.add('tx-2', 1, 'u', 0, 2, 'late'), 'fenced, current 2', 'the_new_epoch_fences_the_old_one');

-- Deadlines.
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-2', 2, _timeout => 0)), NULL, 'a_transaction_with_timeout_zero');
SELECT is(pg_temp.add('tx-2', 2, 'u', 0, 1, 'x'), 'overdue', 'has_timed_out_for_a_publish');
SELECT is(pg_temp.status('tx-2'), 'aborted 0 0 0', 'the_next_request_aborts_a_timed_out_transaction');
SELECT is(pg_temp.finish('tx-2', 2, true), 'transaction_aborted {"transactional_id": "tx-2"}',
          'a_timed_out_transaction_cannot_commit');
SELECT is(pg_temp.init('tx-2') LIKE '% 3', true, 'the_producer_gets_epoch_3');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-2', 3, _timeout => 0)), NULL, 'a_transaction_begins_with_a_timeout_of_zero');
SELECT is(pg_temp.finish('tx-2', 3, true), 'transaction_aborted {"transactional_id": "tx-2"}',
          'a_timed_out_transaction_is_not_committed');
SELECT is(pg_temp.init('tx-2') LIKE '% 4', true, 'the_producer_gets_epoch_4');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-2', 4)), NULL, 'the_new_epoch_begins_a_transaction');
SELECT is(pg_temp.add('tx-2', 4, 'u', 0, 1, 'x'), 'appended 2-2', 'that_is_left');
SELECT is((SELECT (a.done, a.more)::text FROM abort_overdue_transactions(200) a), '(0,f)',
          'housekeeping_leaves_transactions_before_their_deadline');
UPDATE transaction_states SET deadline = clock_timestamp() WHERE transactional_id = 'tx-2' AND state = 'open';
SELECT is((SELECT (a.done, a.more)::text FROM abort_overdue_transactions(200) a), '(1,t)',
          'housekeeping_aborts_timed_out_transactions');
SELECT is(pg_temp.stable('u', 0), '4 of 4', 'readers_continue_after_the_abort');

-- Checks at commit.
SELECT is(pg_temp.init('tx-3') LIKE '% 0', true, 'a_third_producer_is_initialized');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-3', 0)), NULL, 'the_third_producer_begins_a_transaction');
SELECT is(pg_temp.add('tx-3', 0, 'u', 0, 1, 'x'), 'appended 4-4', 'the_next_transaction_appends_one_record');
SELECT count(*) FROM pg_temp.create_topic('u', _auth_policy => 'acl', _write_acl => '{alice}') \g /dev/null
SELECT is(pg_temp.error_of($$SELECT pg_temp.finish('tx-3', 0, true)$$),
          '{"code": "commit_rejected", "state": "open", "reason": "topic_access_denied operation=write topic=u"}',
          'commit_needs_write_access');
SELECT is(pg_temp.status('tx-3'), 'open 1 1 0', 'a_transaction_stays_open_without_write_access');
SELECT is(pg_temp.finish('tx-3', 0, true, 'alice'), 'committed 1 0', 'a_transaction_commits_with_write_access');
SELECT pg_temp.init('tx-acl') \g /dev/null
SELECT pg_temp.error_of(pg_temp.begin_of('tx-acl', 0)), pg_temp.add('tx-acl', 0, 'u', 0, 1, 'x'),
       add_acl_entries('{topic}', '{u}', '{literal}', '{User:bob}', '{*}', '{write}', '{allow}') \g /dev/null
SELECT is(pg_temp.finish('tx-acl', 0, true, 'bob'), 'committed 1 0', 'a_principal_with_write_permission_may_commit');

-- Limits.
SELECT is(pg_temp.init('tx-4') LIKE '% 0', true, 'a_fourth_producer_is_initialized');
SELECT is(pg_temp.error_of(pg_temp.begin_of('tx-4', 0)), NULL, 'the_fourth_producer_begins_a_transaction');
SELECT is(pg_temp.add('tx-4', 0, 't', 0, 1, 'x'), 'appended 7-7', 'the_first_record_is_appended');
UPDATE transaction_requests SET sequence = 9999, byte_total = 100
 WHERE transaction_id = (SELECT transaction_id FROM transaction_states WHERE transactional_id = 'tx-4');
SELECT is(pg_temp.add('tx-4', 0, 't', 0, 2, 'x'), 'appended 8-8', 'the_10000th_record_is_accepted');
SELECT is(pg_temp.add('tx-4', 0, 't', 0, 3, 'x'), 'capacity 10000', 'one_more_is_not');
SELECT is(pg_temp.add('tx-4', 0, 't', 1, 1, 'x'), 'capacity 10000', 'the_record_limit_applies_to_every_partition');
UPDATE transaction_requests SET sequence = sequence - 9000, byte_total = 67108864
 WHERE transaction_id = (SELECT transaction_id FROM transaction_states WHERE transactional_id = 'tx-4');
SELECT is(pg_temp.add('tx-4', 0, 't', 0, 3, 'x'), 'capacity 67108864', 'bytes_are_limited_too');

-- The view.
SELECT is((SELECT (x.state, x.is_final, x.messages, x.partitions, x.blocked_records)::text
             FROM transactions x WHERE x.transactional_id = 'tx-4'),
          '(open,f,2,{t/0},2)', 'the_view_shows_the_records_that_a_transaction_holds_back');
SELECT is((SELECT string_agg(x.state, ' ' ORDER BY x.producer_epoch) FROM transactions x
            WHERE x.transactional_id = 'tx-1'), 'committed', 'the_view_shows_finished_transactions');
SELECT * FROM finish();
ROLLBACK;
