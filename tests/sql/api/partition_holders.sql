-- partition_holders: finding the transaction that other writers wait for.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

SELECT count(*) FROM pg_temp.create_topic('orders', 3) \g /dev/null
SELECT is_empty('SELECT * FROM pgcursus.partition_holders', 'no_partition_is_locked');
SELECT pg_advisory_xact_lock(7), pg_advisory_xact_lock(7, 7) \g /dev/null
SELECT is_empty('SELECT * FROM pgcursus.partition_holders', 'application_advisory_locks_are_not_listed');
SELECT pgcursus.publish_now('orders', key => NULL, payload => 'x', partition => 2) \g /dev/null
SELECT is((SELECT string_agg(concat_ws(' ', h.topic, h.partition, h.pid - pg_backend_pid(), h.state, h.waiting), ',')
             FROM pgcursus.partition_holders h), 'orders 2 0 active 0', 'a_publishing_transaction_locks_the_partition');
SELECT count(*) FROM consume('billing', 'orders') \g /dev/null
SELECT is((SELECT string_agg(concat_ws(' ', h.topic, h.partition, h.pid - pg_backend_pid(), h."group"), ',' ORDER BY h."group")
             FROM pgcursus.partition_holders h), 'orders 2 0 billing,orders 2 0', 'a_consuming_transaction_is_listed_too');

SELECT * FROM finish();
ROLLBACK;
