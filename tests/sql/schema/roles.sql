-- The privileges of each role, tested by running statements.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 1) \g /dev/null
SELECT log_id FROM topic_definition('t') \gset
CREATE ROLE some_outsider;
GRANT USAGE ON SCHEMA public TO some_outsider, pgcursus_broker, pgcursus_reader, pgcursus_writer;

CREATE FUNCTION pg_temp.may(_role text, _statement text) RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('SET LOCAL ROLE %I', _role);
  EXECUTE _statement;
  RESET ROLE;
  RETURN true;
EXCEPTION WHEN insufficient_privilege THEN
  RESET ROLE;
  RETURN false;
END
$$;
CREATE FUNCTION pg_temp.permitted_roles(_statement text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(replace(r, 'pgcursus_', ''), ' ' ORDER BY n)
    FROM unnest('{pgcursus_broker,pgcursus_reader,pgcursus_writer,some_outsider}'::text[])
           WITH ORDINALITY AS u(r, n)
   WHERE pg_temp.may(r, _statement)
$$;

SELECT is(pg_temp.permitted_roles($$SELECT * FROM pgcursus_internal.topic_definition('t')$$), 'broker',
          'only_brokers_call_the_protocol_s_functions');
SELECT is(pg_temp.permitted_roles(format('SELECT * FROM pgcursus_internal.fetch_batches(%s, 0, 0, 1, 1)', :log_id)), 'broker',
          'only_brokers_fetch');
SELECT is(pg_temp.permitted_roles(format($$SELECT pgcursus_internal.append(%s, NULL, 0, 1, 1, false, false, 1, false, NULL, NULL,
  NULL, NULL, '{a}', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL)$$, :log_id)), 'broker',
          'only_brokers_append');
SELECT is(pg_temp.permitted_roles($$SELECT pgcursus_internal.check_standbys()$$), 'broker', 'only_brokers_may_check_standbys');
SELECT is(pg_temp.permitted_roles($$SELECT pgcursus_internal.save_topic('u', 'upsert')$$), 'broker', 'only_brokers_create_topics');
SELECT is(pg_temp.permitted_roles($$SELECT * FROM pgcursus.records$$), 'reader', 'only_readers_see_records');
SELECT is(pg_temp.permitted_roles(format('SELECT * FROM pgcursus.%I', v)), 'reader', 'only_readers_see_' || v)
  FROM unnest('{topics,partitions,partition_holders,groups,members,group_lag,queues,queue_configs,dead_letters,transactions,streams,brokers,help}'::text[]) v;
SELECT is(pg_temp.permitted_roles($$SELECT * FROM pgcursus.read('t', 0)$$), 'reader', 'only_readers_read');
SELECT is(pg_temp.permitted_roles($$SELECT pgcursus_internal.register_group('g', 'topic', 't')$$), 'broker',
          'only_brokers_register_groups');
SELECT is(pg_temp.permitted_roles($$SELECT pgcursus.commit_offset('g', 't', 0, 1)$$), 'writer',
          'only_writers_commit_offsets');
SELECT is(pg_temp.permitted_roles($$SELECT * FROM pgcursus.consume('g', 't')$$), NULL, 'consume_needs_both_reader_and_writer_roles');
SELECT is(pg_temp.permitted_roles($$SELECT * FROM pgcursus.read_json('t', 0), pgcursus.offset_at('t', 0, now())$$), 'reader',
          'only_readers_read_json');
SELECT is(pg_temp.permitted_roles($$SELECT pgcursus.publish('t', 'k', 'v')$$), 'writer', 'only_writers_publish');
SELECT is(pg_temp.permitted_roles($$SELECT * FROM pgcursus_internal.schema_migrations, pgcursus_internal.schema_files$$), 'broker',
          'brokers_see_the_schema_s_history');
SELECT is(pg_temp.permitted_roles($$DELETE FROM pgcursus_internal.schema_migrations$$), NULL, 'no_role_may_change_the_migration_history');
SELECT is(pg_temp.permitted_roles(format('SELECT FROM pgcursus_internal.%I', c.relname)), NULL,
          'no_role_reads_the_table_' || c.relname)
  FROM pg_class c
 WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relkind = 'r'
   AND c.relname NOT IN ('schema_migrations', 'schema_files');
SELECT is(pg_temp.permitted_roles(format('DELETE FROM pgcursus_internal.%I', c.relname)), NULL,
          'no_role_deletes_from_the_table_' || c.relname)
  FROM pg_class c
 WHERE c.relnamespace = 'pgcursus_internal'::regnamespace AND c.relkind = 'r';
SELECT is(pg_temp.permitted_roles($$SELECT * FROM pgcursus_internal.login_users()$$), 'broker',
          'only_brokers_see_hashes');
SELECT is(pg_temp.permitted_roles($$SELECT * FROM pgcursus.list_users()$$), NULL,
          'only_administrators_list_users');
SELECT is(pg_temp.permitted_roles($$SELECT pgcursus.drop_user('a')$$), NULL,
          'only_administrators_remove_users');
SELECT is(pg_temp.permitted_roles($$SELECT pgcursus.set_user('a', '{*}', NULL, NULL)$$), NULL,
          'only_administrators_set_users');
SELECT is(pg_temp.permitted_roles($$SELECT nextval('pgcursus_internal.log_ids')$$), NULL, 'no_role_may_draw_log_ids');
SELECT is(pg_temp.permitted_roles($$CREATE TABLE pgcursus.mine (a int)$$), NULL, 'no_role_may_create_objects_in_the_schema');
SELECT * FROM finish();
ROLLBACK;
