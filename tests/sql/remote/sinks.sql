-- Tiered storage keeps the records at which a sink connector continues, even if it has no offset there.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../tiering_helpers.sql
\ir ../connector_helpers.sql
SELECT no_plan();
SELECT pg_temp.check_store(), pg_temp.check_store() \g /dev/null
SELECT pg_temp.alter('t', '{"remote.storage.enable": true, "local.retention.bytes": 0}'), pg_temp.create_sink('s', 'NULL') \g /dev/null
SELECT pg_temp.step('s'), pg_temp.fill('t', 3), trim_partition(log_id, 0, 1) FROM topic_definition('t') \g /dev/null
SELECT pg_temp.tier() \g /dev/null
SELECT alike(pg_temp.step('s'), 'the topic has lost 1 offset %', 'a_sink_stops_at_deleted_records');
SELECT restart_connector('s') \g /dev/null
SELECT is(pg_temp.step('s'), '5', 'and_then_gets_the_later_ones');

SELECT truncate_topic('t', revision) FROM topic_definition('t') \g /dev/null
SELECT pg_temp.fill('t', 3), pg_temp.tier() \g /dev/null
SELECT is(pg_temp.step('s'), '6', 'and_those_of_a_truncated_topic');

SELECT pause_connector('s') \g /dev/null
SELECT pg_temp.fill('t', 1), remove_offsets('connect-s', ARRAY[log_id], '{0}'), resume_connector('s') FROM topic_definition('t') \g /dev/null
SELECT trim_partition(log_id, 0, 6), pg_temp.tier() FROM topic_definition('t') \g /dev/null
SELECT is(pg_temp.tiers('t'), '6 8 8 8', 'deleting_its_offset_lets_the_records_be_offloaded');

SELECT drop_topic('t'), pg_temp.make_tiered('t', 3, '{"local.retention.bytes": 0}'), pg_temp.tier() \g /dev/null
SELECT is(pg_temp.step('s') || pg_temp.step('s'), '06', 'a_sink_gets_the_records_of_a_topic_that_was_created_again');
SELECT pg_temp.create_sink('failing', 'RAISE division_by_zero'), pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('t'), '0 0 6 6', 'and_keeps_its_records_even_if_it_has_never_completed_a_step');
SELECT * FROM finish();
ROLLBACK;
