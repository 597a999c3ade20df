-- The preview of a topic's change, against what retention and compaction then remove.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();

-- 'kind count ...'
CREATE FUNCTION pg_temp.effects(_topic text, _settings jsonb) RETURNS text LANGUAGE sql AS $$
  SELECT coalesce(string_agg(concat_ws(' ', e.kind, e.count), ' '), '')
    FROM topic_change_effects(_topic, _settings, NULL, NULL) p, json_populate_recordset(NULL::effect, p.effects) e
$$;
CREATE FUNCTION pg_temp.fill(_topic text, _count int) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.append(_topic, ARRAY[repeat('x', 50), repeat('x', 50)]) FROM generate_series(1, _count)
$$;
CREATE FUNCTION pg_temp.stored(_topic text) RETURNS int LANGUAGE sql AS $$ SELECT count(*) FROM pgcursus.records(_topic) $$;

SELECT pg_temp.make('t'), pg_temp.fill('t', 3), pg_temp.let_pass('2 hours'), pg_temp.fill('t', 2) \g /dev/null
SELECT is(pg_temp.effects('t', '{"retention.ms": 3600000}'), 'expired 6 expiring 4', 'old_records_count_before_their_segment_is_closed');
SELECT is(pg_temp.effects('t', '{"retention.bytes": 100}'), 'expired 8', 'so_do_those_beyond_the_size');
SELECT is(pg_temp.effects('t', '{"retention.ms": -1, "compression.type": "lz4"}'), '', 'other_changes_have_no_effects');
SELECT is((SELECT t.revision FROM topic_definition('t') t), 1::bigint, 'a_preview_changes_nothing');

SELECT pg_temp.retain() \g /dev/null
SELECT p.effects AS shown, p.as_of FROM topic_change_effects('t', '{"retention.ms": 3600000}', NULL, NULL) p \gset
SELECT is(pg_temp.error_of(format($$SELECT alter_topic_as_shown('t', '{"retention.ms": 0, "retention.bytes": 0}', NULL, false, %L, %s)$$,
                                  :'shown', :as_of)) ->> 'code', 'effects_changed', 'a_change_deletes_no_more_than_was_shown');
SELECT advance_clock('2 hours'), pg_temp.fill('t', 1) \g /dev/null
SELECT is(pg_temp.error_of(format($$SELECT alter_topic_as_shown('t', '{"retention.ms": 3600000}', NULL, false, %L, %s)$$, :'shown', :as_of)),
          NULL, 'records_may_age_and_arrive_after_the_preview');

SELECT pg_temp.make('s'), pg_temp.fill('s', 5), pg_temp.retain() \g /dev/null
SELECT is(pg_temp.effects('s', '{"retention.bytes": 250}'), 'expired 4', 'closed_segments_count');
SELECT pg_temp.alter('s', '{"retention.bytes": 250}'), pg_temp.retain() \g /dev/null
SELECT is(pg_temp.stored('s'), 10 - 4, 'and_retention_removes_that_many');

SELECT pg_temp.make('c', '{"delete.retention.ms": 0}'),
       pg_temp.append('c', ARRAY['1', '2', '3', NULL, '5', '6'], _keys => ARRAY['a', 'a', 'b', 'b', NULL, 'd']), pg_temp.init('id'),
       begin_transaction('id', pg_temp.producer('id'), 0, 60000), pg_temp.add('id', 0, 'c', 0, 1, 'aborted', 'd'),
       pg_temp.finish('id', 0, false), pg_temp.append('c', ARRAY[NULL], _keys => '{last}') \g /dev/null
SELECT is(pg_temp.effects('c', '{"retention.bytes": 0}'), 'expired 7', 'markers_and_aborted_records_do_not_count');
SELECT is(pg_temp.effects('c', '{"cleanup.policy": "compact"}'), 'compacted 3', 'superseded_records_and_tombstones_count');
SELECT pg_temp.alter('c', '{"cleanup.policy": "compact"}'), pg_temp.compacted(0, 100, 1), pg_temp.compacted(0, 100, 1) \g /dev/null
SELECT is(pg_temp.stored('c'), 7 - 3, 'and_compaction_removes_that_many');
SELECT pg_temp.let_pass('8 days') \g /dev/null
SELECT is(pg_temp.effects('c', '{"cleanup.policy": null}'), 'expired 4', 'the_end_of_compaction_applies_the_default_retention');

SELECT pg_temp.make('wide') \g /dev/null
SELECT pg_temp.append('wide', '{1,2}', _keys => ARRAY[n || 'a', n || 'b']) FROM generate_series(1, 5) n \g /dev/null
CREATE OR REPLACE FUNCTION pgcursus_internal.examined_records(_topic topic_definitions) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 2';
SELECT is(pg_temp.effects('wide', '{"cleanup.policy": "compact"}'), 'compacted 8', 'records_that_are_not_examined_count');

SELECT * FROM finish();
ROLLBACK;
