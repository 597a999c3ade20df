-- A sink that has lost its offsets fails instead of receiving everything again.
BEGIN;
\ir ../helpers.sql
\ir ../connector_helpers.sql
SELECT no_plan();
SELECT publish_now('t', payload => n) FROM generate_series(1, 3) n \g /dev/null
SELECT log_id AS log FROM topic_definition('t') \gset
SELECT pg_temp.create_sink(name, 'NULL'), pg_temp.step(name) FROM unnest('{deleted,emptied,negative,ahead}'::text[]) name \g /dev/null

SELECT is(pg_temp.error_of($$SELECT remove_group('connect-deleted', _stops_workers => true)$$) ->> 'code', 'group_in_use',
          'the_group_of_a_running_sink_is_not_deleted');
SELECT pause_connector('deleted'), pause_connector('emptied') \g /dev/null
SELECT remove_group('connect-deleted'), remove_offsets('connect-emptied', ARRAY[:log], '{0}') \g /dev/null
SELECT resume_connector('deleted'), resume_connector('emptied'), pg_temp.step('deleted') \g /dev/null
SELECT commit_group_offsets('connect-' || c.name, NULL, NULL, false, ARRAY[:log], '{0}', ARRAY[c.next_offset], NULL, NULL)
  FROM (VALUES ('negative', -1), ('ahead', 9)) AS c (name, next_offset) \g /dev/null
SELECT alike(pg_temp.step(name), '%its committed offset 3 expired or was deleted%', 'a_sink_does_not_start_again_' || name)
  FROM unnest('{deleted,emptied,negative}'::text[]) name;
SELECT ok(sink_has_work('connect-ahead', '{t}'), 'a_sink_beyond_the_log_end_is_not_idle');
SELECT alike(pg_temp.step('ahead'), '%beyond the log end%', 'it_fails');

SELECT count(*) FROM reset_offset('connect-emptied', 't', NULL, '2') \g /dev/null
SELECT is(pg_temp.step('emptied'), '1', 'a_sink_continues_from_a_chosen_offset');
SELECT config FROM connector_definitions WHERE name = 'deleted' \gset
SELECT drop_connector('deleted'), create_connector('deleted', :'config') \g /dev/null
SELECT is(pg_temp.step('deleted'), '3', 'a_new_connector_of_that_name_starts_at_the_beginning');
SELECT * FROM finish();
ROLLBACK;
