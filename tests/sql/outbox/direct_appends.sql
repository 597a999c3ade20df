-- A direct append searches the relay's holds only if its partition may have outbox records.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET track_functions = pl;
SELECT pgcursus.create_topic('t', 2) \g /dev/null
-- may_have_unrelayed_records() and unrelayed_records() each read the position once.
CREATE TEMP VIEW searches AS SELECT coalesce(pg_stat_get_xact_function_calls('relay_position'::regproc), 0) AS total;

SELECT pgcursus.publish('t', payload => 'first', partition => 1) \g /dev/null
SELECT total AS before FROM searches \gset
SELECT pgcursus.publish_now('t', payload => 'other', partition => 0) \g /dev/null
SELECT is(total - :before, 1::bigint, 'a_partition_without_outbox_records_is_searched_once') FROM searches;
SELECT is(pgcursus.publish_now('t', payload => 'second', partition => 1), 1::bigint, 'an_outbox_record_is_appended_first');
SELECT * FROM finish();
ROLLBACK;
