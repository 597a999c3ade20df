-- Event streams under DeleteRecords and retention.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('e', 1, _event_sourcing => true) \g /dev/null
SELECT log_id AS log FROM topic_definition('e') \gset
SELECT pg_temp.append_events('e', '{a,b,c}', ARRAY[v, v, v]) FROM generate_series(1::bigint, 3) v \g /dev/null

CREATE FUNCTION pg_temp.versions(_key text, _from bigint DEFAULT 1) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  RETURN (SELECT coalesce(string_agg(e.version || '@' || e."offset", ' '), '') FROM read_stream('e', _key::bytea, _from) e);
EXCEPTION WHEN object_not_in_prerequisite_state THEN
  RETURN SQLERRM;
END
$$;
CREATE FUNCTION pg_temp.indexed() RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(text_of(stream_key) || version, ' ' ORDER BY stream_key, version) FROM stream_versions
$$;

SELECT pg_temp.let_pass('1 year'), pg_temp.retained(168, -1, 1), pg_temp.retained(168, -1, 1) \g /dev/null
SELECT is(pg_temp.bounds('e'), '0-9', 'events_are_kept_by_default');
SELECT is((SELECT retention_ms FROM topics WHERE topic = 'e'), -1::bigint, 'the_configs_say_so');

SELECT trim_partition(:log, 0, 1) \g /dev/null
SELECT is(pg_temp.versions('b'), '1@1 2@4 3@7', 'delete_records_leaves_the_rest_of_a_row_in_its_streams');
SELECT is(pg_temp.versions('a'), 'versions 1 to 1 of stream "a" in topic "e" have been removed', 'a_gap_is_an_error');
SELECT is(pg_temp.versions('a', 2), '2@3 3@6', 'the_retained_events_can_be_read');
SELECT trim_partition(:log, 0, 2) \g /dev/null
SELECT is(pg_temp.versions('c'), '1@2 2@5 3@8', 'a_row_can_be_cut_twice');
SELECT is((SELECT p.event_count FROM read_stream_page(:log, 'c', 1, NULL, false, 100, 100000, 64) p), 3, 'brokers_read_them_too');
SELECT is(pg_temp.versions('c', 4) || pg_temp.versions('unknown') || pg_temp.versions('c', 9223372036854775807), '',
          'reading_after_the_last_version_is_no_gap');

SELECT trim_partition(:log, 0, 8) \g /dev/null
SELECT is((SELECT text_of(aggregate) FROM streams WHERE last_event_at IS NOT NULL), 'c', 'the_view_finds_an_event_in_a_cut_row');
SELECT is(pg_temp.versions('a', 3), 'versions 3 to 3 of stream "a" in topic "e" have been removed',
          'a_stream_without_events_is_not_taken_for_an_unknown_one');

UPDATE storage_tables SET opened_at = now() WHERE state = 'newest';  -- as if the tables were rotating
SELECT pg_temp.retained() \g /dev/null
SELECT is(pg_temp.indexed(), 'a3 b3 c3', 'the_index_keeps_only_the_last_version_of_removed_events');
SELECT is(pg_temp.events_outcome(pg_temp.append_events('e', '{a}', '{4}')), 'appended 9-9', 'the_stream_continues');
SELECT pg_temp.append('e', '{x}', _keys => '{b}'), pg_temp.alter('e', '{"retention.ms": 1000}') \g /dev/null
SELECT pg_temp.let_pass('1 year'), pg_temp.retained(), pg_temp.retained() \g /dev/null
SELECT is(pg_temp.bounds('e') || ' ' || pg_temp.indexed(), '11-11 a4 b3 c3', 'retention_trims_the_index_too');

SELECT pg_temp.create_topic('brief', 1, _event_sourcing => true, _retention_hours => 1) \g /dev/null
SELECT is((SELECT retention_ms FROM topics WHERE topic = 'brief'), 3600000::bigint, 'a_retention_that_is_given_applies');
SELECT pg_temp.alter('e', '{"retention.ms": null}'), save_topic('brief', 'replace') \g /dev/null
SELECT is((SELECT array_agg(retention_ms) FROM topics WHERE topic IN ('brief', 'e')), '{-1,-1}', 'without_one_events_are_kept_again');
SELECT * FROM finish();
ROLLBACK;
