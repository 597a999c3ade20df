-- register_configured_group(): groups that a broker registers from its configuration.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic(t, n) FROM (VALUES ('a', 4), ('b', 2)) AS v (t, n) \g /dev/null
CREATE FUNCTION pg_temp.registered(_group text) RETURNS text
LANGUAGE sql AS $$
  SELECT format('%s %s %s', d.selector, d.selector_text, d.registration_epoch)
    FROM group_definitions d WHERE d.name = _group AND d.registered
$$;

SELECT lives_ok($$SELECT register_configured_group('one', '{a}', '{0}')$$, 'a_group_is_registered');
SELECT is(pg_temp.registered('one'), 'topic a 1', 'one_topic_makes_a_group_of_one_topic');
SELECT lives_ok($$SELECT register_configured_group('two', '{b,a}', '{2,0}')$$, 'the_number_of_partitions_may_be_named');
SELECT is(pg_temp.registered('two'), 'topics b,a 1', 'several_make_a_subscription');
SELECT lives_ok($$SELECT register_configured_group('two', '{b,a}', '{2,4}')$$, 'a_restarted_broker_can_register_again');
SELECT is(pg_temp.registered('two'), 'topics b,a 1', 'registering_again_changes_nothing');

SELECT is(pg_temp.error_of($$SELECT register_configured_group('x', '{a,b}', '{4,3}')$$),
          '{"code": "group_differs", "reason": "topic b has 2 partitions, not 3"}', 'another_number_is_rejected');
SELECT is(pg_temp.registered('x'), NULL, 'a_rejected_group_is_not_registered');
SELECT is(pg_temp.error_of($$SELECT register_configured_group('x', '{a,nope}', '{0,0}')$$),
          '{"code": "topic_not_found", "topic": "nope"}', 'a_missing_topic_is_named');
SELECT is(pg_temp.error_of($$SELECT register_configured_group('one', '{b}', '{0}')$$) ->> 'code',
          'group_differs', 'a_group_that_is_registered_differently_stays');
SELECT is(pg_temp.registered('one'), 'topic a 1', 'the_existing_registration_is_unchanged');
SELECT * FROM finish();
ROLLBACK;
