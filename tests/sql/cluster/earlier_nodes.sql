-- During a rolling upgrade nodes of earlier releases get the error codes that they pass on to clients.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET pgcursus.knows_refusals = off;
SELECT pg_temp.create_topic('t', 3) \g /dev/null
SELECT pgcursus.register_group('g', 'topic', 't') \g /dev/null
SELECT pg_temp.join_group('g', 'm', 't') \g /dev/null
SELECT pgcursus.init_producer_id('x', 1, 200) \g /dev/null
SELECT p.producer_id AS producer FROM producers p \gset

SELECT is(pg_temp.refusal($$SELECT pgcursus.join_group('g', 'm', NULL, NULL)$$),
          '{"code": "missing_topic", "command": "JOIN_GROUP"}', 'a_missing_topic');
SELECT is(pg_temp.refusal($$SELECT pgcursus.leave_group('g', 'm', NULL, NULL)$$),
          '{"code": "missing_topic", "command": "LEAVE_GROUP"}', 'the_command_is_the_one_that_asked');
SELECT is(pg_temp.refusal(format('SELECT pgcursus.leave_group(%L, %L, NULL, 7)', 's', 'm')),
          '{"code": "missing_topic", "command": "LEAVE_GROUP"}', 'an_unknown_group');
SELECT is(pg_temp.refusal(format('SELECT pgcursus.leave_group(%L, %L, %L, 7)', 'g', pg_temp.member('g', 'm'), 't'))
          ->> 'code', 'GEN_MISMATCH', 'another_generation');
SELECT is(pg_temp.refusal($$SELECT pgcursus.register_group('g', 'pattern', '*')$$) ->> 'code',
          'register_group_failed', 'a_group_that_is_registered_differently');
SELECT is((SELECT row(c.code, c.fields::jsonb)::text
             FROM pgcursus.commit_offsets('g', 't', pg_temp.member('g', 'm'), 1, NULL, '{7}', '{0}') c),
          (SELECT row('NOT_OWNER', jsonb_build_object('partition', 7, 'group', 'g', 'generation', 1, 'member',
                                                      pg_temp.member('g', 'm')))::text), 'a_refusal_that_is_no_error');
SELECT is((SELECT c.code FROM pgcursus.commit_offsets('g', 't', pg_temp.member('g', 'm'), 1, NULL, '{0}', '{9}') c),
          'OFFSET_OUT_OF_RANGE', 'an_offset_beyond_the_end');
SELECT is(pg_temp.refusal($$SELECT pgcursus.delete_topic('t', false)$$) ->> 'code', 'topic_delete_blocked',
          'a_topic_in_use_is_not_deleted');
SELECT is(pg_temp.refusal($$SELECT pgcursus.truncate_topic('t', 1)$$) ->> 'code', 'topic_truncate_blocked',
          'nor_truncated');
SELECT is(pg_temp.refusal($$SELECT pgcursus.init_producer_id('y', 1, 200)$$) ->> 'code', 'init_producer_failed',
          'a_producer_too_many');
SELECT is(pg_temp.refusal($$SELECT pgcursus.begin_transaction('y', 'p', 0, 1000)$$) ->> 'code',
          'transaction_begin_failed', 'beginning_without_a_producer');
SELECT is(pg_temp.refusal($$SELECT pgcursus.end_transaction('y', 'p', 0, true, NULL, 200)$$) ->> 'code',
          'transaction_not_found', 'ending_without_a_producer');

SELECT pgcursus.begin_transaction('x', :'producer', 0, 60000) \g /dev/null
SELECT pgcursus.stage_offsets('x', :'producer', 0, 'g', 't', pg_temp.member('g', 'm'), 1, '{0}', '{0}', 10, 200)
  \g /dev/null
SELECT pg_temp.join_group('g', 'n', 't') \g /dev/null
SELECT is(pg_temp.refusal(format('SELECT pgcursus.end_transaction(%L, %L, 0, true, NULL, 200)', 'x', :'producer')),
          jsonb_build_object('code', 'transaction_commit_failed', 'state', 'open', 'reason', format(
            'GEN_MISMATCH current=2 group=g member=%s requested=1', pg_temp.member('g', 'm'))),
          'why_a_commit_fails');
UPDATE transaction_states SET state = 'prepare_commit' WHERE transactional_id = 'x';
SELECT is(pg_temp.refusal($$SELECT pgcursus.init_producer_id('x', 1, 200)$$),
          '{"code": "init_producer_failed", "reason": "the last transaction is being committed; retry END_TXN"}',
          'a_session_during_a_commit');

SET pgcursus.knows_refusals = on;
SELECT is(pg_temp.refusal($$SELECT pgcursus.init_producer_id('x', 1, 200)$$),
          '{"code": "transaction_committing", "transactional_id": "x"}', 'nodes_of_this_release_get_its_word');
SELECT * FROM finish();
ROLLBACK;
