-- Retention accounts for the new rows of many partitions at once, with the result of measure_segments().
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
SELECT no_plan();
SELECT pg_temp.shorten_steps() \g /dev/null
SET track_functions = pl;
SET jit = off;
SELECT create_topic('t', 120) \g /dev/null
SELECT log_id AS log FROM topic_definition('t') \gset

-- Appends up to three rows to each partition. The records' timestamps are in the past, in the future or absent.
CREATE FUNCTION pg_temp.fill(_log bigint, _first int, _at timestamptz) RETURNS void LANGUAGE sql AS $$
  INSERT INTO newest_batches (log_id, partition, base_offset, last_offset, appended_at, record_count, byte_count, kind,
                              idempotent, payloads, timestamps, max_timestamp)
  SELECT _log, p, _first + n, _first + n, date_trunc('second', _at) + n * interval '1 s', 1, 1 + p % 5, 0, false, '{x}',
         CASE WHEN p % 7 > 0 THEN ARRAY[ms] END, ms
    FROM generate_series(0, 119) p, generate_series(0, p % 3) n,
         LATERAL (SELECT unix_ms(_at) + (p * (_first + 7 - n) % 11 - 4) * 900000::bigint AS ms) t;
  SELECT schedule_retention(_log, p) FROM generate_series(0, 119) p, generate_series(1, 2)
$$;
CREATE TEMP TABLE expected (LIKE cleaner_states);
INSERT INTO expected
SELECT (jsonb_populate_record(NULL::cleaner_states, jsonb_build_object(
          'log_id', :log, 'partition', p, 'active_base', 0, 'measured_offset', 0, 'active_bytes', 0, 'closed_bytes', 0,
          'removed_offset', 0, 'keyed_bytes', 0, 'latest_bytes', 0, 'timestamp_lead_ms', 0,
          'cleaned_offset', 0, 'transfer_failures', 0, 'upload_debt', 0))).*
  FROM generate_series(0, 119) p;
CREATE FUNCTION pg_temp.check_pass(_name text) RETURNS text LANGUAGE sql AS $$
  WITH old AS (DELETE FROM expected RETURNING *)
  INSERT INTO expected
  SELECT (m.cleaner).* FROM old, topic_definitions t, measure_segments(t, ROW(old.*)::cleaner_states, 100, 604800000) m;
  SELECT pg_temp.retained();
  SELECT set_eq('TABLE cleaner_states', 'TABLE expected', _name)
$$;

SELECT pg_temp.fill(:log, 0, now() - interval '20 min');
SELECT pg_temp.check_pass('the_first_rows_start_the_active_segments');
SELECT pg_temp.fill(:log, 3, now() - interval '10 s');
SELECT pg_temp.check_pass('later_rows_extend_them');
SELECT is(pg_stat_get_xact_function_calls('retain_partition'::regproc), NULL, 'no_partition_is_processed_on_its_own');
SELECT results_eq('SELECT count(*), count(DISTINCT partition) FROM retention_schedule', 'VALUES (120::bigint, 120::bigint)',
                  'each_partition_stays_scheduled_once');

SELECT pg_temp.fill(:log, 6, now() - interval '5 s');
SELECT pg_temp.retained(_segment_bytes => 40) \g /dev/null
SELECT set_eq('SELECT partition FROM log_segments', 'SELECT p FROM generate_series(0, 119) p WHERE p % 15 = 14',
              'only_full_segments_roll');
SELECT * FROM finish();
ROLLBACK;
