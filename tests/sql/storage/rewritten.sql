-- A scan in page order misses no row if the table is rewritten between its steps, as by a restore or VACUUM FULL.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT create_topic('t', 1) \g /dev/null
SELECT table_number AS number, storage_table(table_number) AS name FROM storage_tables WHERE state = 'newest' \gset

-- One row per page, so that the producer's row is beyond the first step.
ALTER TABLE :name SET (fillfactor = 10);
SELECT pg_temp.append('t', ARRAY[repeat('a', 500)]) FROM generate_series(1, 300) \g /dev/null
SELECT pg_temp.append('t', '{a}', _producer => 'p', _epoch => 0, _first => 1) \g /dev/null
UPDATE partition_states SET earliest_offset = 301, end_offset = 301;

CREATE FUNCTION pg_temp.rewrite(_table regclass, _fillfactor int) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('ALTER TABLE %s SET (fillfactor = %s)', _table, _fillfactor);
  EXECUTE format('CLUSTER %s USING %s', _table,
                 (SELECT i.indexrelid::regclass FROM pg_index i WHERE i.indrelid = _table AND i.indisprimary));
END
$$;
CREATE TEMP VIEW scanned AS SELECT s FROM storage_tables s WHERE s.table_number = :number;

SELECT measure_storage_table(s) FROM scanned \g /dev/null
SELECT is((s).page, 256::bigint, 'the_measurement_needs_another_step') FROM scanned;
SELECT pg_temp.rewrite(:'name', 100) \g /dev/null
SELECT measure_storage_table(s) FROM scanned \g /dev/null
SELECT (s).row_bytes FROM scanned \gset
SELECT measure_storage_table(s) FROM scanned \g /dev/null
SELECT is(:row_bytes::bigint, (s).row_bytes, 'the_result_is_that_of_an_undisturbed_measurement') FROM scanned;

SELECT pg_temp.rewrite(:'name', 10) \g /dev/null
SELECT release_storage_table(s) FROM scanned \g /dev/null
SELECT is((SELECT count(*) FROM producer_states), 0::bigint, 'the_release_needs_another_step');
SELECT pg_temp.rewrite(:'name', 100) \g /dev/null
SELECT release_storage_table(s) FROM scanned \g /dev/null
SELECT is((s).state, 'released', 'the_table_is_released') FROM scanned;
SELECT is((SELECT count(*) FROM producer_states), 1::bigint, 'the_producer_state_is_saved');
SELECT * FROM finish();
ROLLBACK;
