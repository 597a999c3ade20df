-- Every object has a comment, for \d+ and schema browsers.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT is((SELECT array_agg(DISTINCT p.proname::text) FROM pg_proc p
            WHERE p.pronamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace) AND obj_description(p.oid, 'pg_proc') IS NULL), NULL,
          'functions_without_a_comment');
SELECT is((SELECT array_agg(c.relname::text) FROM pg_class c
            WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace) AND c.relkind IN ('r', 'p', 'v', 'S')
              AND obj_description(c.oid, 'pg_class') IS NULL
              AND NOT EXISTS (SELECT FROM pg_depend d  -- owned by a column, or internal to another table
                               WHERE d.objid = c.oid AND d.deptype IN ('a', 'i') AND d.refclassid = 'pg_class'::regclass)),
          NULL, 'relations_without_a_comment');
SELECT is((SELECT array_agg(a.attrelid::regclass || '.' || a.attname) FROM pg_class c
             JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND a.attislocal AND NOT a.attisdropped
            WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace) AND c.relkind = 'r'
              AND col_description(c.oid, a.attnum) IS NULL), NULL, 'table_columns_without_a_comment');
SELECT is((SELECT array_agg(t.typname::text) FROM pg_type t JOIN pg_class c ON c.oid = t.typrelid
            WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace) AND c.relkind = 'c'
              AND obj_description(t.oid, 'pg_type') IS NULL), NULL, 'types_without_a_comment');
SELECT is((SELECT array_agg(a.attrelid::regclass || '.' || a.attname) FROM pg_class c
             JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0
            WHERE c.relnamespace = 'pgcursus'::regnamespace AND c.relkind = 'v'
              AND has_table_privilege('pgcursus_reader', c.oid, 'SELECT') AND col_description(c.oid, a.attnum) IS NULL), NULL,
          'columns_of_public_views_without_a_comment');
SET LOCAL ROLE pgcursus_reader;
SELECT string_agg(DISTINCT h.name, ' ') AS names FROM pgcursus.help h \gset
RESET ROLE;
SELECT is(:'names'::text, 'decode_payload describe_job job_status json_of kv_changes kv_get kv_history kv_listen list_jobs listen object_get object_parts offset_at partition_for_key read read_json read_snapshot read_stream read_text records relay_status schema_id_of text_of version', 'help_lists_the_functions_that_the_role_may_call');
SELECT * FROM finish();
ROLLBACK;
