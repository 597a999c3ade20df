-- after_restore() refuses a database that lacks records. Deleting a table's rows stands for a dump that excluded them.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
-- The topics that after_restore() names after some statements, which are rolled back.
CREATE FUNCTION pg_temp.refused(_statements text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE _statements;
  PERFORM after_restore();
  RAISE no_data_found;
EXCEPTION
  WHEN data_corrupted THEN RETURN split_part(SQLERRM, ': ', 2);
  WHEN no_data_found THEN RETURN 'none';
END
$$;
CREATE FUNCTION pg_temp.move_record(_offset bigint, _table int) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('WITH d AS (DELETE FROM record_batches WHERE base_offset = $1 RETURNING *) INSERT INTO %s TABLE d', storage_table(_table))
    USING _offset;
END
$$;
SELECT set_test_database(), create_topic('t', 1), create_topic('empty', 2), create_topic('events', 1, '{"event_sourcing": true}') \g /dev/null
SELECT is(pg_temp.refused('SELECT'), 'none', 'topics_without_records_pass');
SELECT count(pg_temp.append('t', ARRAY['x'])) FROM generate_series(1, 3) \g /dev/null
SELECT log_id AS log FROM topic_definition('t') \gset

SELECT is(ARRAY[pg_temp.refused(c.statement), pg_temp.refused(c.statement || '; DELETE FROM record_batches')], ARRAY['none', c.topic],
          c.name || '_needs_its_records')
  FROM (VALUES
    ('a_published_record', '"t"', $$SELECT publish('t', 'k', 'v'); SELECT relay_outbox()$$),
    ('a_running_job', '"t"', $$SELECT take('q', 't')$$),
    ('a_queue_without_jobs', '"t"', $$SELECT acknowledge(receipt) FROM take('q', 't', 3)$$),
    ('a_committed_offset', '"t"', $$SELECT commit_offset('g', 't', 0, 2)$$),
    ('an_event_stream', '"events"', $$SELECT pg_temp.append_events('events', '{k}', '{1}')$$),
    ('a_measured_segment', '"t"',
     format('INSERT INTO cleaner_states (log_id, partition, active_base, measured_offset, removed_offset) VALUES (%s, 0, 0, 3, 0)', :log)),
    ('a_compacted_key', '"t"', format($$INSERT INTO latest_keys VALUES (%s, 0, 1, 2, 'k')$$, :log))
  ) AS c (name, topic, statement);

SELECT is(pg_temp.refused($$SELECT commit_offset('g', 't', 0, 2); UPDATE offset_commits SET next_offset = 99$$), 'none',
          'an_offset_that_was_committed_beyond_the_end_passes');
SELECT is(pg_temp.refused($$SELECT commit_offset('g', 't', 0, 2); UPDATE partition_states SET earliest_offset = 3, end_offset = 3;
                            DELETE FROM record_batches$$), 'none', 'records_that_retention_has_removed_are_not_missed');
SELECT is(pg_temp.refused($$SELECT take('q', 't'); SELECT drop_topic('t'); DELETE FROM record_batches$$), 'none',
          'nor_are_those_of_a_dropped_topic');

SELECT pg_temp.move_record(0, 5), pg_temp.move_record(1, 6) \g /dev/null
SELECT is(pg_temp.refused('SELECT'), 'none', 'a_log_may_span_several_tables');
SELECT is(pg_temp.refused('DELETE FROM record_batches_5'), '"t"', 'the_table_with_its_start_is_missed');
SELECT is(pg_temp.refused('DELETE FROM record_batches_6'), '"t"', 'so_is_one_in_the_middle');
SELECT is(pg_temp.refused($$SELECT take('q', 't', 3); DELETE FROM newest_batches$$), '"t"', 'and_the_one_with_its_end');
SELECT is(pg_temp.refused('DELETE FROM record_batches_6; UPDATE partition_states SET erasure_count = 1'), 'none', 'an_erasure_may_leave_a_gap');
SELECT * FROM finish();
ROLLBACK;
