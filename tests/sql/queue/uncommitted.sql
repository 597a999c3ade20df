-- A read_uncommitted queue delivers aborted records also when it has a backlog.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('u', 1), set_group_configs('u', '{"share.isolation.level": "read_uncommitted"}', false, false) \g /dev/null
SELECT pg_temp.publish('u', 'first'), relay_outbox(), pg_temp.init('x') AS s \gset
SELECT pg_temp.begin_of('x', split_part(:'s',' ',2)::int) \gexec
SELECT pg_temp.add('x', split_part(:'s',' ',2)::int, 'u', 0, 1, 'aborted') \g /dev/null
SELECT pg_temp.finish('x', split_part(:'s',' ',2)::int, false) \g /dev/null
SELECT count(publish('u', 'k', 'x'::text)), relay_outbox() FROM generate_series(1, 40) \g /dev/null
SELECT is(concat_ws(' ', pg_temp.take('u', 'u', 1), pg_temp.take('u', 'u', 1)), 'first aborted', 'prefetching_skips_no_aborted_record');
SELECT * FROM finish();
ROLLBACK;
