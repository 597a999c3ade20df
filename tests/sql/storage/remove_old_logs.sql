-- remove_old_logs(): removes all rows of a deleted log, in steps, and leaves other logs intact.
BEGIN;
\ir ../helpers.sql
\ir ../cost_helpers.sql
SELECT no_plan();

SELECT is((SELECT (r.done, r.more)::text FROM remove_old_logs() r), '(0,f)',
          'with_nothing_removed_there_is_nothing_to_do');

SELECT count(*) FROM pg_temp.create_topic('old', 3) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('kept', 1) \g /dev/null
SELECT t.log_id AS old FROM topic_definition('old') t \gset
SELECT t.log_id AS kept FROM topic_definition('kept') t \gset
SELECT count(pg_temp.append('old', '{a,b}', p)) FROM generate_series(0, 2) p,
       generate_series(1, 700) \g /dev/null
SELECT pg_temp.append('kept', '{a,b}') \g /dev/null
INSERT INTO producer_states SELECT l, p, 'p' || n, 1, 1, 1
  FROM unnest(ARRAY[:old, :kept]) l, generate_series(0, 2) p, generate_series(1, 600) n;
INSERT INTO stream_versions
      (log_id, stream_key, version, record_offset, base_offset, partition, byte_count)
SELECT l, convert_to('k' || n % 7, 'UTF8'), n, n, n, 0, 1
  FROM unnest(ARRAY[:old, :kept]) l, generate_series(1, 1200) n;
INSERT INTO stream_versions
      (log_id, stream_key, version, record_offset, base_offset, partition, byte_count)
VALUES (:old, '', 1, 0, 0, 0, 1), (:old, '\xff', 1, 0, 0, 0, 1);
INSERT INTO latest_keys
SELECT l, p, 1, n, convert_to('k' || n, 'UTF8')
  FROM unnest(ARRAY[:old, :kept]) l, generate_series(0, 1) p, generate_series(1, 600) n;
INSERT INTO log_segments (log_id, partition, base_offset, end_offset, byte_count, last_appended_at)
SELECT l, p, n, n + 1, 1, now() FROM unnest(ARRAY[:old, :kept]) l, generate_series(0, 2) p, generate_series(1, 600) n;
INSERT INTO cleaner_states (log_id, partition, active_base, measured_offset, removed_offset)
SELECT l, p, 0, 0, 0 FROM unnest(ARRAY[:old, :kept]) l, generate_series(0, 2) p;
INSERT INTO stream_snapshots
SELECT l, convert_to('k' || n, 'UTF8'), n, decode(repeat('00', 300000), 'hex')
  FROM unnest(ARRAY[:old, :kept]) l, generate_series(1, 30) n;
INSERT INTO stream_snapshots VALUES (:old, '', 1, ''), (:old, '\x00', 1, '');

CREATE FUNCTION pg_temp.rows_of(_log_id bigint) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ',
    (SELECT count(*) FROM record_batches b WHERE b.log_id = _log_id),
    (SELECT count(*) FROM producer_states p WHERE p.log_id = _log_id),
    (SELECT count(*) FROM stream_versions v WHERE v.log_id = _log_id),
    (SELECT count(*) FROM stream_snapshots s WHERE s.log_id = _log_id),
    (SELECT count(*) FROM partition_states p WHERE p.log_id = _log_id),
    (SELECT count(*) FROM latest_keys k WHERE k.log_id = _log_id),
    (SELECT count(*) FROM log_segments s WHERE s.log_id = _log_id),
    (SELECT count(*) FROM cleaner_states u WHERE u.log_id = _log_id))
$$;
SELECT is(pg_temp.rows_of(:old), '2100 1800 1202 32 3 1200 1800 3', 'the_old_log_has_rows_everywhere');

INSERT INTO removed_logs (log_id, partition_count) VALUES (:old, 3);
SELECT throws_like('SELECT * FROM remove_old_logs()', '%still belongs to a topic',
                   'the_log_of_a_topic_is_never_removed');
DELETE FROM topic_definitions t WHERE t.name = 'old';

SELECT is((SELECT c.removed FROM removed_logs r, remove_log_chunk(r) c), 500::bigint,
          'a_chunk_has_a_limit');

-- Runs all steps and returns the total removed.
CREATE FUNCTION pg_temp.remove_everything(OUT removed bigint, OUT steps int) LANGUAGE plpgsql AS $$
DECLARE
  _step record;
BEGIN
  removed := 0;
  steps := 0;
  LOOP
    SELECT * INTO _step FROM pgcursus_internal.remove_old_logs();
    removed := removed + _step.done;
    steps := steps + 1;
    EXIT WHEN NOT _step.more OR steps > 1000;
  END LOOP;
END
$$;
SELECT is((SELECT r.removed FROM pg_temp.remove_everything() r), (2100 - 500 + 1800 + 1202 + 32 + 3 + 1200 + 1800 + 3 + 3)::bigint,
          'steps_remove_and_count_everything_else');
SELECT is(pg_temp.rows_of(:old), '0 0 0 0 0 0 0 0', 'nothing_of_the_removed_log_is_left');
SELECT is(pg_temp.rows_of(:kept), '1 1800 1200 30 1 1200 1800 3', 'another_log_keeps_all_it_has');
SELECT is((SELECT count(*) FROM removed_logs), 0::bigint, 'the_log_is_then_forgotten');

INSERT INTO removed_logs (log_id, partition_count) VALUES (999999, 2), (999998, 0);
SELECT is((SELECT r.removed FROM pg_temp.remove_everything() r), 0::bigint, 'a_log_without_rows_causes_no_error');
SELECT is((SELECT count(*) FROM removed_logs), 0::bigint, 'a_log_without_rows_is_removed_too');

-- This transaction keeps the index entries of the rows that it deletes, as an old snapshot does.
INSERT INTO removed_logs (log_id, partition_count, stage) VALUES (1000, 1, 'states');
INSERT INTO latest_keys SELECT 1000, 0, 1, n, convert_to('k' || n, 'UTF8') FROM generate_series(1, 10000) n;
SELECT cmp_ok(pg_temp.reads('latest_keys', 'SELECT pg_temp.remove_everything()'), '<=', 30000,
              'a_chunk_does_not_pass_the_rows_of_earlier_chunks');
SELECT is_empty('SELECT FROM latest_keys WHERE log_id = 1000', 'and_skips_none');

INSERT INTO removed_logs (log_id, partition_count, stage) VALUES (1000, 2, 'states');
INSERT INTO high_watermarks (log_id, partition, version, high_watermark) SELECT 1000, n % 2, n / 4, n FROM generate_series(1, 1200) n;
INSERT INTO retention_schedule (log_id, partition, due_at) SELECT 1000, 0, now() + n * interval '1 us' FROM generate_series(1, 1200) n;
INSERT INTO remote_objects (key, state, log_id, partition, base_offset, end_offset, blocks)
SELECT n::text, 'stored', 1000, n % 2, n, n + 1, '{}' FROM generate_series(1, 1200) n;
SELECT is((pg_temp.remove_everything()).removed, 3600::bigint, 'chunks_continue_across_partitions_and_with_any_type_of_key');

-- Each chunk of the first log takes a whole step.
INSERT INTO removed_logs (log_id, partition_count, stage) VALUES (1001, 1000, 'states'), (1002, 0, 'states');
INSERT INTO partition_states (log_id, partition) SELECT 1001, p FROM generate_series(0, 999) p;
CREATE FUNCTION pg_temp.wait() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM advance_clock('21 ms'); RETURN NULL; END $$;
CREATE TRIGGER wait BEFORE DELETE ON partition_states FOR EACH STATEMENT EXECUTE FUNCTION pg_temp.wait();
DO $$
BEGIN
  FOR _ IN 1 .. 100 LOOP
    PERFORM remove_old_logs();
    EXIT WHEN NOT EXISTS (SELECT FROM removed_logs WHERE log_id = 1002);
  END LOOP;
END
$$;
SELECT results_eq('SELECT log_id::int FROM removed_logs', ARRAY[1001], 'a_small_log_does_not_wait_for_a_large_one');
SELECT * FROM finish();
ROLLBACK;
