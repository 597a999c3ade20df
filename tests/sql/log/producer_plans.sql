-- A producer's last sequence is found by its index, whatever the size of the table was when the session made its plans.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pgcursus.create_topic('t', 1) \g /dev/null

CREATE FUNCTION pg_temp.entries() RETURNS numeric LANGUAGE sql AS $$
  SELECT sum(pg_stat_get_xact_tuples_returned(c.oid)) FROM pg_class c WHERE c.relname ~ '^record_batches_.*(pkey|producer)$'
$$;

-- The producer's index now has a level more than the primary key, whose entries are shorter.
SELECT pg_temp.append('t', '{v}', _producer => repeat('p', 60), _epoch => 1, _first => n, _last => n)
  FROM generate_series(1, 150) n \g /dev/null
DISCARD PLANS;
SELECT pg_temp.entries() AS before \gset
SELECT pg_temp.append('t', '{v}', _producer => repeat('p', 60), _epoch => 1, _first => n, _last => n)
  FROM unnest('{151,150,1}'::int[]) n \g /dev/null
SELECT pg_temp.append('t', '{v}', _producer => 'new', _epoch => 1, _first => 1, _last => 1) \g /dev/null
SELECT cmp_ok(pg_temp.entries() - :before, '<', 40::numeric, 'new_records_duplicates_and_new_producers_scan_no_partition');
SELECT * FROM finish();
ROLLBACK;
