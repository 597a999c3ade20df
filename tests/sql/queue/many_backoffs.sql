-- The bounds keep every backoff, although a search looks only at the first few.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT create_topic('t', 1) \g /dev/null
SELECT publish_batch_now('t', NULL::text[], array_fill('x'::text, '{20}')) \g /dev/null
SELECT retry(receipt, "offset" * interval '1 hour' + interval '1 ms') FROM take('q', 't', 20) \g /dev/null
SELECT advance_clock('10 ms') \g /dev/null
SELECT is((SELECT count(*) FROM take('q', 't', 20)), 1::bigint, 'the_first_backoff_ends');
SELECT is_empty('SELECT * FROM queue_violations()', 'the_others_stay_within_the_bounds');
SELECT is((SELECT delayed::int FROM queues), 19, 'and_are_counted');
SELECT * FROM finish();
ROLLBACK;
