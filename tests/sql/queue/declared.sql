-- The topic config pgcursus.declared.queues.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pgcursus.create_topic('t', 1, '{"pgcursus.declared.queues": "workers, audit"}'), pgcursus.create_topic('open', 1),
       pgcursus.create_topic('log', 1, '{"pgcursus.declared.queues": []}'), publish_now('t', 'k', 'v') \g /dev/null

SELECT is((SELECT count(*) FROM take(q, 't')), 1::bigint, 'a_declared_queue_receives_jobs') FROM unnest('{workers,audit}'::text[]) q;
SELECT throws_ok(c, '22023', 'queue "wrokers" is not declared for topic "t", which allows only "workers", "audit"', c)
  FROM unnest(ARRAY[$$SELECT take('wrokers', 't')$$, $$SELECT configure_queue('wrokers', topic => 't')$$]) c;
SELECT lives_ok($$SELECT take('other', 'open')$$, 'a_topic_without_the_config_allows_any_queue');
SELECT throws_ok($$SELECT take('other', 't')$$, '22023', NULL, 'a_queue_of_another_topic_is_rejected');
SELECT throws_like($$SELECT take('workers', 'log')$$, '%allows no queues', 'an_empty_list_allows_none');
SELECT is((SELECT count(*) FROM consume('readers', 't')), 1::bigint, 'consumer_groups_are_not_restricted');

SELECT throws_like($$SELECT alter_topic('t', settings => '{"pgcursus.declared.queues": "workers"}')$$,
                   '%queue "audit" uses topic "t"%', 'the_list_must_include_the_existing_queues');
SELECT throws_like(format($$SELECT alter_topic('log', settings => '{"pgcursus.declared.queues": "%s"}')$$, v),
                   '%expected a list of queue names', 'an_invalid_name_is_rejected')
  FROM unnest(ARRAY['a b', 'a,,b']) v;
SELECT alter_topic('t', settings => '{"pgcursus.declared.queues": null}') \g /dev/null
SELECT is((SELECT count(*) FROM take('wrokers', 't')), 1::bigint, 'removing_the_config_lifts_the_restriction');
SELECT * FROM finish();
ROLLBACK;
