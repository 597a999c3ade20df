-- Releasing a storage table keeps a log's removal from missing the producer state that it saves.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT create_topic('t', 1) \g /dev/null
SELECT pg_temp.append('t', '{a}', _producer => 'p', _epoch => 0, _first => 1) \g /dev/null
-- A new row, which no earlier statement has locked.
WITH old AS (DELETE FROM partition_states RETURNING *)
INSERT INTO partition_states (log_id, partition, earliest_offset, end_offset) SELECT log_id, partition, 1, 1 FROM old;
SELECT release_storage_table(s) FROM storage_tables s WHERE s.state = 'newest' \g /dev/null
SELECT is((SELECT count(*) FROM producer_states), 1::bigint, 'the_producer_state_is_saved');
SELECT isnt((SELECT xmax::text FROM partition_states), '0', 'its_partition_is_locked');
SELECT * FROM finish();
ROLLBACK;
