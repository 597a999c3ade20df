-- No function or view depends on the locale of the database. In Turkish, for example, lower('I') is not 'i'.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

CREATE VIEW pg_temp.lines AS
SELECT o.name, l.line
  FROM (SELECT proname, pronamespace, prosrc FROM pg_proc
         UNION ALL
        SELECT relname, relnamespace, pg_get_viewdef(oid) FROM pg_class WHERE relkind = 'v') o (name, schema, source),
       regexp_split_to_table(regexp_replace(o.source, '-- [^\n]*', '', 'g'), '\n') l (line)
 WHERE o.schema IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace);

-- lower() and upper() also return the bounds of a range, which is recognized by its name.
SELECT is((SELECT array_agg(l.name || ': ' || c.argument)
             FROM pg_temp.lines l,
                  unnest((regexp_split_to_array(l.line, '\m(lower|upper|initcap|casefold)\('))[2:]) c (argument)
            WHERE c.argument !~ 'COLLATE "C"\)|^[\w.(]*(offsets|sequences|range|span|gap|backoff_ends|\m(_all|_last|_rest|o|r)\))'), NULL,
          'case_is_converted_with_collation_c');
SELECT is((SELECT array_agg(l.name || ': ' || l.line)
             FROM pg_temp.lines l
            WHERE l.line ~ 'ILIKE|~\*|\(\?i|''g?ig?''\)|\[:[a-z]+:\]|\\\\[dswmyDSWMY]' AND l.line !~ 'COLLATE "C"'), NULL,
          'case_insensitive_patterns_and_character_classes_use_collation_c');
SELECT is((SELECT array_agg(i.indexrelid::regclass::text)
             FROM pg_index i
             JOIN pg_class c ON c.oid = i.indrelid AND c.relnamespace = 'pgcursus_internal'::regnamespace
            WHERE (SELECT oid FROM pg_collation WHERE collname = 'default') = ANY (i.indcollation)
              -- No query depends on the order of these.
              AND c.relname NOT IN ('schema_files', 'housekeeping_progress', 'queue_holds', 'acl_entries',
                                    'connector_definitions')), NULL,
          'indexes_use_collation_c');
SELECT * FROM finish();
ROLLBACK;
