-- min.insync.replicas applies to the writes of SQL clients, and not to records that were accepted earlier.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SET LOCAL synchronous_commit = on;

SELECT create_topic('t', 1) \g /dev/null
CREATE TABLE public.orders (id int PRIMARY KEY);
SELECT outbox('public.orders', 't'), publish('t', payload => 'job'), schedule('minutely', 't', '* * * * *', payload => 'run'::text),
       publish('t', payload => 'delayed', deliver_at => now() + '1 hour') \g /dev/null
UPDATE cluster_settings SET min_in_sync_replicas = 2;

SELECT throws_ok(statement, '53000', 'not enough in-sync replicas for topic "t": 1 in sync, 2 required', statement)
  FROM unnest(ARRAY[$$INSERT INTO public.orders VALUES (1)$$, $$SELECT publish('t', payload => 'x')$$,
                    $$SELECT publish('t', payload => 'x', deliver_at => now() + '1 hour')$$]) statement;

SELECT ok(run_schedule(s, s.next_run_at), 'a_schedule_still_runs') FROM schedule_definitions s;
SELECT relay_outbox() \g /dev/null
SELECT is(pg_temp.contents('t'), '0:job 1:run', 'the_relay_still_appends');
SELECT reject(receipt) FROM take('q', 't', 1) \g /dev/null
SELECT relay_outbox() \g /dev/null
SELECT is(pg_temp.contents('t.dlq'), '0:job', 'a_dead_letter_is_still_written');

SET LOCAL synchronous_commit = local;
SELECT lives_ok($$INSERT INTO public.orders VALUES (1)$$, 'a_local_commit_is_like_acks_1');
SET LOCAL synchronous_commit = remote_write;
SELECT throws_ok($$INSERT INTO public.orders VALUES (2)$$, '53000', NULL, 'any_wait_for_standbys_is_like_acks_all');
UPDATE broker_limits SET storage_copies = 2;
SELECT lives_ok($$INSERT INTO public.orders VALUES (2)$$, 'the_copies_of_the_storage_count');

SELECT * FROM finish();
ROLLBACK;
