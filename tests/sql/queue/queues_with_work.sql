-- queues_with_work() returns each queue for which take() has something to do, and no empty one.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE TEMPORARY TABLE names AS SELECT unnest('{empty,done,ordered,leased,backoff,new,released,expired,old_table}'::text[]) AS name;
SELECT create_topic(name, 3) FROM names \g /dev/null
SELECT configure_queue(name, topic => name, ordered => name = 'ordered') FROM names \g /dev/null
SELECT publish_now(name, 'k', 'v', 2) FROM names WHERE name NOT IN ('empty', 'new', 'old_table') \g /dev/null
CREATE TEMPORARY TABLE taken AS SELECT n.name, t.receipt FROM names n, take(n.name, n.name, lease => CASE n.name WHEN 'expired' THEN interval '1 s' END) t;
SELECT acknowledge(receipt) FROM taken WHERE name IN ('done', 'ordered') \g /dev/null
SELECT retry(receipt, '1 hour') FROM taken WHERE name = 'backoff' \g /dev/null
SELECT count(*) FROM names n, generate_series(1, 2), take(n.name, n.name) WHERE n.name <> 'expired' \g /dev/null
SELECT release(receipt) FROM taken WHERE name = 'released' \g /dev/null
SELECT publish_now('old_table', 'k', 'v', 1), rotate_storage_table(0, _force => true) \g /dev/null
SELECT publish_now('new', 'k', 'v', 0), advance_clock('1 s') \g /dev/null

SELECT results_eq($$SELECT w.topic COLLATE "default" FROM queues_with_work(ARRAY(TABLE names), ARRAY(TABLE names)) w$$,
                  '{new,released,expired,old_table}'::text[], 'only_queues_with_a_job_are_returned_in_the_given_order');
SELECT is((SELECT count(*) FROM queues_with_work('{unknown,empty,NULL}', '{empty,unknown,NULL}')), 3::bigint,
          'take_has_to_create_or_report_an_unknown_queue');
SELECT is_empty($$SELECT FROM queues_with_work('{}', '{}')$$, 'no_queues_have_no_work');
SELECT throws_ok($$SELECT queues_with_work('{a}', '{}')$$, '22023', 'groups has 1 elements, but topics has 0', 'the_arrays_are_parallel');

CREATE ROLE test_worker IN ROLE pgcursus_reader, pgcursus_writer;
CREATE ROLE test_publisher IN ROLE pgcursus_writer;
SELECT add_acl_entry('topic', 'empty', 'User:other', 'read'), add_acl_entry('group', 'done', 'User:other', 'read') \g /dev/null
SET LOCAL ROLE test_worker;
SELECT string_agg(topic, ' ') AS seen FROM queues_with_work('{empty,done,leased}', '{empty,done,leased}') \gset
SET LOCAL ROLE test_publisher;
SELECT count(*) AS seen_without_reading FROM queues_with_work('{leased}', '{leased}') \gset
RESET ROLE;
SELECT is(:'seen' || ' ' || :seen_without_reading, 'empty done 1', 'a_queue_that_the_role_may_not_use_is_always_returned');
SELECT * FROM finish();
ROLLBACK;
