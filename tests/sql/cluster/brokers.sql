-- Numeric broker ids and the cluster id.
BEGIN;
\ir ../helpers.sql
SELECT plan(6);
SELECT is(ARRAY[broker_number('a:1'), broker_number('b:1'), broker_number('a:1'), broker_number('[::1]:1')], '{1,2,1,3}',
          'each_address_has_a_permanent_broker_id');
INSERT INTO broker_numbers VALUES ('c:1', 7);
SELECT is(broker_number('d:1'), 8, 'a_broker_id_is_never_reused');
SELECT is(ARRAY[broker_number('a:2', 'outside', '{"default": "a:1"}'), broker_number('b:2', 'outside', '{"default": "b:1"}')],
          '{1,2}', 'a_broker_has_one_id_on_all_listeners');
SELECT is(broker_number('e:2', 'outside', '{"default": "a:1"}'), 9, 'two_addresses_on_one_listener_never_share_an_id');
SELECT is(cluster_id(), cluster_id(), 'the_cluster_keeps_its_id');
SELECT isnt(cluster_id(), NULL, 'a_new_cluster_has_an_id');
SELECT * FROM finish();
ROLLBACK;
