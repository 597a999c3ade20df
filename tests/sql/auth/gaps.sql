-- The known gaps of docs/operations/threat-model.md that concern SQL roles. Remove a row there if its test fails.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT ok(pg_has_role('pgcursus_owner', 'pg_read_all_stats', 'USAGE'), 'the_owner_reads_the_statistics_of_all_databases');
SELECT * FROM finish();
ROLLBACK;
