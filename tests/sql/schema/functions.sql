-- Every function: checked by plpgsql_check, owned by the owner, pinned, closed to the public.
SELECT EXISTS (SELECT FROM pg_extension WHERE extname = 'plpgsql_check') AS has_check \gset
\if :has_check
LOAD 'plpgsql_check';  -- must precede the first call of a PL/pgSQL function
\endif
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

CREATE VIEW pg_temp.ours AS
SELECT p.oid, p.oid::regprocedure AS name, p.proname, l.lanname, p.prosecdef, p.proconfig, p.proowner,
       p.proacl, p.prorettype, p.prosrc,
       EXISTS (SELECT FROM pg_type t WHERE t.oid = ANY (p.proargtypes) AND t.typtype = 'p') AS takes_any_type
  FROM pg_proc p JOIN pg_language l ON l.oid = p.prolang
 WHERE p.pronamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace);

SELECT 'lz4' = ANY (enumvals) AS has_lz4 FROM pg_settings WHERE name = 'default_toast_compression' \gset
\if :has_check
SELECT is((SELECT string_agg(o.proname || ' line ' || c.lineno || ': ' || c.message, E'\n')
             FROM pg_temp.ours o, plpgsql_check_function_tb(o.oid, all_warnings => true) c
            WHERE o.lanname = 'plpgsql' AND o.prorettype <> 'trigger'::regtype
              AND o.prorettype <> 'anymultirange'::regtype),  -- plpgsql_check would take it for an integer
          NULL, 'plpgsql_check_finds_nothing');
\endif
SELECT is((SELECT array_agg(o.name) FROM pg_temp.ours o
            WHERE o.proowner <> 'pgcursus_owner'::regrole), NULL, 'the_owner_owns_every_function');
SELECT is((SELECT array_agg(o.name) FROM pg_temp.ours o
            WHERE o.prosecdef
              AND NOT 'search_path=pgcursus_internal, pgcursus, pg_catalog, pg_temp' = ANY (o.proconfig)), NULL,
          'security_definer_functions_pin_the_search_path');
SELECT is((SELECT array_agg(o.proname::text ORDER BY o.proname) FROM pg_temp.ours o WHERE has_function_privilege('public', o.oid, 'EXECUTE')),
          '{convert_row,outbox_queries,read_removed_keys,saved_lastval,stage_change,stage_truncation}',
          'only_the_conditions_of_outbox_triggers_are_open_to_the_public');
SELECT ok(NOT has_schema_privilege('public', 'pgcursus', 'USAGE') AND NOT has_schema_privilege('public', 'pgcursus_internal', 'USAGE'),
          'the_public_can_name_no_object');
SELECT is((SELECT array_agg(o.name) FROM pg_temp.ours o, aclexplode(o.proacl) a
            WHERE NOT o.prosecdef AND a.grantee <> o.proowner
              -- These identify the caller.
              AND o.prosrc !~ 'caller_ticket' AND o.proname NOT IN ('caller_ticket', 'ticket_for', 'read_text', 'read_json')
              -- They only raise an error.
              AND o.proname <> 'fail_unnamed_payload' AND o.prosrc !~ 'fail_unnamed_payload'
              -- They need no privileges.
              AND o.proname NOT IN ('json_of', 'text_of', 'schema_id_of', 'version', 'kv_operation', 'lock_class',
                                    'topics_of_group', 'visible_owners', 'expects_open_topics')
              -- These run the caller's function, create triggers on the caller's tables, or commit.
              AND o.proname NOT IN ('project', 'outbox', 'drop_outbox', 'stage_truncation', 'read_removed_keys', 'drain_outbox')
              -- They read and set the caller's lastval().
              AND o.proname NOT IN ('saved_lastval', 'restore_lastval')
              -- They see and terminate the sessions of their caller's role.
              AND o.proname NOT IN ('broker_sessions', 'terminate_stalled_sessions', 'terminate_overdue_connectors',
                                    'run_housekeeping_task')
              -- These manage or use the gateway of the caller's table or function.
              AND o.proname !~ '^(grant|revoke)_connector_'
              AND o.proname NOT IN ('set_connector_gateway', 'connector_gateways', 'take_table_rows', 'table_rows_statement',
                                    'source_batch_bytes', 'table_inspection_statement', 'source_order')
              AND o.proname NOT IN (SELECT f.proname FROM pg_temp.ours f WHERE f.takes_any_type)), NULL,
          'only_security_definer_functions_are_granted');
SELECT is((SELECT array_agg(o.name) FROM pg_temp.ours o WHERE o.prosecdef AND o.takes_any_type), NULL,
          'no_cast_of_a_caller_s_type_runs_as_the_owner');
SELECT is((SELECT array_agg(c.relname::text ORDER BY c.relname) FROM pg_class c
            WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace) AND c.relkind IN ('r', 'v', 'S')
              AND c.relowner <> 'pgcursus_owner'::regrole), NULL, 'the_owner_owns_every_relation');
SELECT is((SELECT array_agg(DISTINCT c.relname::text) FROM pg_class c, aclexplode(c.relacl) a
            WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace) AND a.grantee = 0),
          '{restored_lastval}', 'only_the_sequence_for_lastval_is_open_to_the_public');
SELECT is((SELECT count(*) FROM pg_index i WHERE i.indrelid = 'record_batches'::regclass), 2::bigint,
          'record_batches_has_two_indexes');
SELECT is((SELECT array_agg(a.attname::text) FROM pg_attribute a
            WHERE a.attrelid = 'record_batches'::regclass AND a.attnum > 0 AND a.attndims > 0
              AND a.attcompression <> CASE WHEN :'has_lz4' THEN 'l' ELSE '' END), NULL, 'array_columns_are_compressed_with_lz4');
SELECT is((SELECT array_agg(c.relname::text) FROM pg_class c
            WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace) AND c.relkind IN ('r', 'p')
              AND c.relpersistence = 'p'  -- a publication omits unlogged tables
              AND NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.oid AND i.indisprimary)), NULL,
          'every_table_can_be_published');
SELECT is((SELECT array_agg(o.name) FROM pg_temp.ours o JOIN pg_proc p USING (oid)
            WHERE p.prosrc ~ '<< *16' AND o.proname NOT IN ('partition_lock_key', 'int_at')), NULL,
          'only_partition_lock_key_makes_keys_of_partitions');  -- the two key forms do not conflict
SELECT * FROM finish();
ROLLBACK;
