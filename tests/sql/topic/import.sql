-- The state of an import: its topics, its position, group offsets and the cut-over.
BEGIN;
\ir ../helpers.sql
SET LOCAL search_path = pgcursus_internal, pgcursus, public;
SELECT no_plan();

CREATE FUNCTION pg_temp.log() RETURNS bigint LANGUAGE sql AS $$ SELECT t.log_id FROM topic_definition('t') t $$;
CREATE FUNCTION pg_temp.copy_offset(_offset bigint) RETURNS bigint
LANGUAGE sql AS $$
  SELECT import_group_offsets('g', format('[{"topic": "t", "partition": 0, "next_offset": %s}]', _offset)::jsonb);
  SELECT pg_temp.committed('g', 't');
$$;

SELECT is(ARRAY(SELECT jsonb_object_keys(import_topic('t', 'source', 1, 1, '{
            "segment.ms": {"value": "5000", "origin": "topic"}, "vendor.option": {"value": "1", "origin": "topic"},
            "retention.ms": {"value": "7000", "origin": "default"}, "max.message.bytes": {"value": "9000", "origin": "broker"},
            "segment.bytes": {"value": "8000", "origin": "default"}, "min.insync.replicas": {"value": "2", "origin": "broker"}}'))),
          '{vendor.option}', 'an_unknown_config_is_dropped_and_reported');
SELECT is((SELECT ARRAY[segment_ms, retention_ms, max_batch_bytes, segment_bytes, min_in_sync_replicas] FROM topic_definitions),
          '{5000,7000,9000,NULL,NULL}', 'own_configs_and_relevant_inherited_ones_are_set');
SELECT is(import_topic('t', 'source', 2, 1, '{"retention.ms": {"value": "1", "origin": "topic"}}'), '{}', 'the_source_changes');
SELECT is((SELECT ARRAY[segment_ms, retention_ms, partition_count] FROM topic_definitions), '{NULL,1,2}', 'and_the_topic_follows');
SELECT throws_like($$SELECT import_topic('t', 'source', 1, 1, '{}')$$, '%has 2 partitions, but the source has 1', 'partitions_never_shrink');
SELECT throws_like($$SELECT import_topic('t', 'other', 2, 1, '{}')$$, '%from cluster source, not other', 'a_topic_has_one_source');
SELECT throws_like($$SELECT create_topic('own'), import_topic('own', 'source', 1, 1, '{}')$$, '%was not created by an import',
                   'an_existing_topic_is_not_taken_over');

SELECT is((pg_temp.append('t', '{x}')).status, 'read_only', 'appends_are_rejected');
SELECT throws_ok($$SELECT publish('t', 'k', 'x')$$, '55000', NULL, 'publish_is_rejected');
SELECT throws_ok($$SELECT publish_now('t', 'k', 'x')$$, '55000', NULL, 'publish_now_is_rejected');

SELECT ok(advance_import(pg_temp.log(), 0, 0, 10, 0, NULL, NULL), 'an_import_advances_from_the_log_end');
SELECT skip_to_offset(pg_temp.log(), 0, 10, false) \g /dev/null
SELECT ok(NOT advance_import(pg_temp.log(), 0, 0, 10, 0, NULL, NULL), 'a_second_import_of_the_same_offsets_is_turned_away');

SELECT is(pg_temp.copy_offset(4), 4::bigint, 'a_committed_offset_is_copied');
SELECT is(pg_temp.copy_offset(2), 2::bigint, 'also_backward');
SELECT commit_group_offsets('g', NULL, NULL, false, ARRAY[pg_temp.log()], '{0}', '{7}', NULL, NULL) \g /dev/null
SELECT is(pg_temp.copy_offset(2), 7::bigint, 'an_unchanged_offset_does_not_undo_progress_made_here');
SELECT is(pg_temp.copy_offset(99), 10::bigint, 'an_offset_is_capped_at_the_log_end');

SELECT throws_like($$SELECT cut_over_topic('t', '{11,0}')$$, '%but those of the source are {11,0}', 'the_cut_over_needs_every_record');
SELECT cut_over_topic('t', '{10,0}') \g /dev/null
SELECT is(pg_temp.outcome(pg_temp.append('t', '{x}')), 'appended 10-10', 'after_the_cut_over_appends_continue_at_the_end');
SELECT ok(NOT advance_import(pg_temp.log(), 0, 11, 12, 0, NULL, NULL), 'and_the_import_cannot_append');
SELECT is(pg_temp.copy_offset(1), 10::bigint, 'or_move_offsets');

SELECT import_topic('wide', 'source', 100, 1, '{}') \g /dev/null
SELECT count(*) AS locks FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'advisory' \gset
SELECT cut_over_topic('wide', NULL) \g /dev/null
SELECT is((SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'advisory'), :locks::bigint,
          'the_size_of_the_lock_table_does_not_limit_a_cut_over');

SELECT delete_topic('wide', false), delete_topic('t', false) \g /dev/null
SELECT is((SELECT count(*) FROM topic_imports) + (SELECT count(*) FROM partition_imports), 0::bigint, 'deleting_the_topic_ends_its_import');

SELECT * FROM finish();
ROLLBACK;
