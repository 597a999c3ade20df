-- Deleting expired rows takes linear time, even with plans that were made while the tables were empty.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET enable_seqscan = off;  -- the helpers inherit these from their entry points
SET enable_bitmapscan = off;
SET jit = off;
ANALYZE producer_states, published_keys, srwv_transactions, srwv_transaction_writes, latest_keys;

-- The rows and index entries of a table that this transaction has read.
CREATE FUNCTION pg_temp.reads(_table regclass) RETURNS numeric LANGUAGE sql AS $$
  SELECT pg_stat_get_xact_tuples_returned(_table) + sum(pg_stat_get_xact_tuples_returned(i.indexrelid))
    FROM pg_index i WHERE i.indrelid = _table
$$;
-- Runs the step until its plans are cached, fills the table with 300 rows, and runs the step again.
CREATE FUNCTION pg_temp.is_linear(_table regclass, _step text, _fill text) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
  _before numeric;
  _left   bigint;
BEGIN
  FOR _run IN 1 .. 8 LOOP
    EXECUTE _step;
  END LOOP;
  EXECUTE _fill || ' FROM generate_series(1, 300) n';
  _before := pg_temp.reads(_table);
  EXECUTE _step;
  RETURN NEXT cmp_ok(pg_temp.reads(_table) - _before, '<=', 1500::numeric, _table || '_is_read_a_few_times: ' || _step);
  EXECUTE format('SELECT count(*) FROM %s', _table) INTO _left;
  RETURN NEXT is(_left, 0::bigint, _table || '_is_emptied: ' || _step);
END
$$;

SELECT pg_temp.is_linear('producer_states', $$SELECT pg_temp.run_steps('expire_producers(1000)')$$,
                         $$INSERT INTO producer_states SELECT 3, 0, 'producer ' || n, 1, 1, 1, '-infinity'$$);
SELECT pg_temp.is_linear('published_keys', 'SELECT expire_published_keys(1000)',
                         $$INSERT INTO published_keys SELECT 3, n, n, now() - interval '1 day'$$);
SELECT pg_temp.is_linear('srwv_transaction_writes', 'SELECT expire_srwv_transactions()', $$
  INSERT INTO srwv_transactions (transaction_id, deadline, state) VALUES ('x', now() - interval '1 day', 'aborted');
  INSERT INTO srwv_transaction_writes SELECT 'x', n, 3, 0, n, NULL, ''$$);
-- The statistics do not know the log.
INSERT INTO latest_keys SELECT 5, 0, 1, n, n::text::bytea FROM generate_series(1, 3000) n;
ANALYZE latest_keys;
DELETE FROM latest_keys;
SELECT pg_temp.is_linear('latest_keys', $$SELECT remove_log_rows('latest_keys', 4, NULL)$$,
                         $$INSERT INTO latest_keys SELECT 4, 0, 1, n, n::text::bytea$$);

SELECT create_topic('t', 1, '{"cleanup.policy": "compact,delete"}') \g /dev/null
SELECT log_id FROM topic_definitions WHERE name = 't' \gset
SELECT count(publish_now('t', key => n::text, payload => 'v'::text)) FROM generate_series(1, 300) n \g /dev/null
SELECT pg_temp.is_linear(
  'latest_keys',
  format($$SELECT unindex_latest(jsonb_populate_record(NULL::cleaner_states, '{"log_id": %s, "partition": 0, "indexed_offset": 300}'), 0, 300)$$, :log_id),
  format('INSERT INTO latest_keys SELECT %s, 0, 1, n - 1, short_key(n::text::bytea)', :log_id));
SELECT * FROM finish();
ROLLBACK;
