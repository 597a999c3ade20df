-- Append IDs: repeated appends, and states from a history that a restore has lost.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic('t', 1, _event_sourcing => true) \g /dev/null
SELECT log_id FROM topic_definition('t') \gset

CREATE FUNCTION pg_temp.append_with_ids(_keys text[], _versions bigint[], _ids bigint[], _follows bigint[])
RETURNS text LANGUAGE sql AS $$
  SELECT coalesce(a.event_statuses::text || ' ' || a.event_values::text, a.status::text)
    FROM append_events((SELECT log_id FROM topic_definition('t')), NULL, 0, false, 1, _keys::bytea[], _versions, _keys::bytea[],
                       NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, _append_ids => _ids, _follows => _follows) a
$$;

SELECT is(pg_temp.append_with_ids('{a,b}', '{1,1}', '{11,0}', '{0,-1}'), 'appended', 'events_with_and_without_an_id_share_a_call');
SELECT is(pg_temp.append_with_ids('{a,b,c}', '{1,1,1}', '{11,0,31}', '{0,-1,0}'), '{duplicate,version_conflict,appended} {0,1,0}',
          'only_an_event_with_the_same_id_is_a_duplicate');
SELECT is(stream_append_id(:log_id, 'c', 1), 31::bigint, 'an_event_keeps_its_id_beside_rejected_ones');
SELECT is(pg_temp.append_with_ids('{a,b}', '{1,1}', '{12,21}', '{0,-1}'), '{version_taken,version_taken} {1,1}',
          'equal_content_is_another_event');

-- The rollback stands for a restore. An event without an ID gets its append time in microseconds as one.
SAVEPOINT backup;
SELECT pg_temp.append_with_ids('{a,b}', '{2,2}', '{0,0}', '{-1,-1}') \g /dev/null
SELECT stream_append_id(:log_id, 'a', 2) AS lost \gset
ROLLBACK TO backup;
SELECT advance_clock('1 us') \g /dev/null
SELECT is(pg_temp.append_with_ids('{a,b}', '{3,3}', '{13,23}', ARRAY[:lost, 0]), '{history_lost,history_lost} {1,1}',
          'a_state_cannot_be_ahead_of_its_stream');
SELECT pg_temp.append_with_ids('{a}', '{2}', '{0}', '{-1}') \g /dev/null
SELECT is(pg_temp.append_with_ids('{a}', '{3}', '{13}', ARRAY[:lost]), '{history_lost} {2}',
          'an_equal_event_at_the_same_offset_does_not_replace_a_lost_one');
SELECT is(pg_temp.error_of(format($$SELECT read_stream_page(%s, 'a', 3, NULL, true, 9, 999, 1, %s)$$, :log_id, :lost)),
          '{"code": "history_changed", "version": 2}', 'a_lost_state_is_not_continued');
SELECT is(pg_temp.error_of(format($$SELECT store_snapshot(%s, 'a', 2, 'lost', %s)$$, :log_id, :lost)),
          '{"code": "history_changed", "version": 2}', 'a_lost_state_is_not_saved');

SELECT store_snapshot(:log_id, 'a', 2, 'state', 0) \g /dev/null
SELECT append_id AS last FROM read_stream_page(:log_id, 'a', 2, NULL, true, 9, 999, 1, 999) \gset
SELECT is(pg_temp.append_with_ids('{a}', '{3}', '{13}', ARRAY[:last]), 'appended', 'a_snapshot_replaces_any_state');

SELECT * FROM finish();
ROLLBACK;
