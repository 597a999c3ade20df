-- check_table_sizes: the findings of check_installation() about tables whose files are mostly free space.
--
-- Tables:    as shrinkable_tables() and sample_table().
--
-- The minimum leaves room for the rows that a busy queue deletes between two runs of autovacuum.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_table_sizes()
RETURNS TABLE ("check" text, severity text, message text, advice text)
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _min_bytes CONSTANT bigint := 67108864::bigint;
BEGIN
  RETURN QUERY
  WITH large AS MATERIALIZED (
    SELECT t.relation, t.name, f.bytes
      FROM shrinkable_tables() t, pg_total_relation_size(t.relation) AS f (bytes)
     WHERE f.bytes >= _min_bytes
  )
  SELECT 'table_oversized', 'notice',
         format('Table %s takes %s with its indexes, but its rows need about %s.', l.name, pg_size_pretty(l.bytes),
                pg_size_pretty(s.bytes)),
         format('After any old snapshot has ended, run as a member of %I: BEGIN; SET LOCAL statement_timeout = ''2s'';'
                ' SELECT pgcursus_internal.shrink_table(%L); COMMIT;', current_user, l.name)
    FROM large l, sample_table(l.relation, 1024) AS s (bytes)
   WHERE l.bytes > 4 * s.bytes
   ORDER BY l.bytes DESC;
END
$$;
