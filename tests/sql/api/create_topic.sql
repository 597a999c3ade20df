-- create_topic(), the public function, as an application's migration would call it.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

SELECT ok(create_topic('orders', 4, '{"cleanup_policy": "compact", "retention_ms": 60000}'), 'a_topic_is_new');
SELECT is((SELECT format('%s %s %s', t.partition_count, t.cleanup_policy, t.retention_ms)
             FROM topic_definitions t WHERE t.name = 'orders'), '4 compact 60000', 'the_topic_has_the_requested_settings');
SELECT lives_ok($$SELECT publish('orders', key => 'a', payload => 'b')$$, 'the_same_transaction_may_publish');
SELECT ok(create_topic('plain'), 'a_name_is_enough');

SELECT throws_ok($$SELECT create_topic('orders')$$, '42710', 'topic "orders" already exists', 'creating_an_existing_topic_is_an_error');
SELECT ok(NOT create_topic('orders', 9, if_not_exists => true), 'if_not_exists_accepts_an_existing_topic');
SELECT is((SELECT t.partition_count FROM topic_definitions t WHERE t.name = 'orders'), 4, 'if_not_exists_leaves_the_topic_unchanged');
SELECT throws_ok(format('SELECT create_topic(%L, %s, %L)', name, partitions, settings), '22023', NULL, 'rejected: ' || reason)
  FROM (VALUES ('a b', 1, '{}', 'a name that clients cannot use'), ('x', 0, '{}', 'no partitions'),
               ('x', 1, '{"colour": "red"}', 'an unknown setting'), ('x', 1, '{"retention_ms": "long"}', 'a setting that is not a number')
       ) AS v (name, partitions, settings, reason);

GRANT EXECUTE ON FUNCTION create_topic(text, int, jsonb, boolean) TO pgcursus_writer;
SET LOCAL ROLE pgcursus_writer;
SELECT pgcursus.create_topic('granted') AS is_new \gset
RESET ROLE;
SELECT ok(:'is_new', 'the_function_can_be_granted');
SELECT * FROM finish();
ROLLBACK;
