-- Compaction looks up each record's key, whatever the statistics say about the number of keys.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
SELECT no_plan();

-- Compacts 20 rows of 100 records over 1,000 keys, with a tombstone. Returns the entries of latest_keys read per record.
CREATE FUNCTION pg_temp.reads_per_record(_topic text) RETURNS numeric LANGUAGE plpgsql AS $$
DECLARE
  _before CONSTANT bigint := pg_stat_get_xact_tuples_returned('latest_keys_pkey'::regclass);
BEGIN
  PERFORM pg_temp.make(_topic, '{"cleanup.policy": "compact"}');
  PERFORM pg_temp.append(_topic, '{NULL}', _keys => '{deleted}');
  PERFORM pg_temp.append(_topic, array_agg('v'::text), _keys => array_agg((n % 1000)::text))
     FROM generate_series(0, 1999) n
    GROUP BY n / 100;
  PERFORM pg_temp.compacted();
  RETURN (pg_stat_get_xact_tuples_returned('latest_keys_pkey'::regclass) - _before) / 2000.0;
END
$$;

SELECT cmp_ok(pg_temp.reads_per_record('first'), '<', 6.0, 'a_record_costs_a_few_lookups_without_statistics');
ANALYZE latest_keys;
SELECT cmp_ok(pg_temp.reads_per_record('second'), '<', 6.0, 'and_with_statistics_that_do_not_know_the_log');
SELECT * FROM finish();
ROLLBACK;
