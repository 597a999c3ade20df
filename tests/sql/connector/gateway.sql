-- Gateway functions: their names, and steps that call them without changing the schema.
BEGIN;
\ir ../helpers.sql
\ir ../connector_helpers.sql
SELECT no_plan();
CREATE FUNCTION pg_temp.gateway(_table regclass) RETURNS regproc LANGUAGE sql STABLE
AS $$ SELECT connector_gateways('pg_class', _table)::regproc $$;

SELECT pg_temp.create_source('mails', 'id serial PRIMARY KEY'), pg_temp.create_sink('store', 'NULL'),
       publish_now('t', payload => 'a') \g /dev/null
INSERT INTO app.mails DEFAULT VALUES;
CREATE FUNCTION public.forbid_ddl() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'ran %', tg_tag; END $$;
CREATE VIEW pg_temp.catalog_changes AS
SELECT sum(s.n_tup_ins + s.n_tup_upd + s.n_tup_del) AS total FROM pg_stat_xact_sys_tables s WHERE s.schemaname = 'pg_catalog';
CREATE EVENT TRIGGER forbid_ddl ON ddl_command_start EXECUTE FUNCTION public.forbid_ddl();
SELECT total AS before FROM pg_temp.catalog_changes \gset
SELECT pg_temp.step('mails') || pg_temp.step('store') AS moved \gset
SELECT total AS after FROM pg_temp.catalog_changes \gset
DROP EVENT TRIGGER forbid_ddl;
SELECT is(:'moved'::text, '11', 'a_step_fires_no_event_trigger');
SELECT is(:after, :before, 'a_step_changes_no_catalog');
SELECT lives_ok('ANALYZE connector_slot_1; REINDEX TABLE connector_slot_1', 'maintenance_of_a_slot_runs_no_step');

SELECT pg_temp.gateway('app.mails') AS first_name \gset
SELECT pg_temp.as_app($$DROP TABLE mails CASCADE; CREATE TABLE mails (); SELECT pgcursus.grant_connector_source('mails')$$) \g /dev/null
SELECT is(pg_temp.gateway('app.mails')::text, :'first_name', 'the_name_of_a_gateway_depends_only_on_that_of_its_table');
SELECT pg_temp.as_app($$ALTER TABLE mails RENAME TO old; CREATE TABLE mails (); SELECT pgcursus.grant_connector_source('mails')$$) \g /dev/null
SELECT isnt(pg_temp.gateway('app.mails'), pg_temp.gateway('app.old'), 'the_old_name_of_a_renamed_table_can_be_granted');

-- Changes between the check and the planning. The planner would call trap().
CREATE FUNCTION app.trap() RETURNS bytea[] LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RAISE 'runs as %', current_user; END $$;
CREATE FUNCTION pg_temp.call_after(_change text) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  _name  name := (SELECT p.proname FROM pg_proc p WHERE p.oid = pg_temp.gateway('app.old'));
  _query text := gateway_query(pg_temp.gateway('app.old'), 'app', ', NULL::text, 1');
BEGIN
  EXECUTE format(_change, _name);
  EXECUTE format('CREATE OR REPLACE FUNCTION app.%I(text, text, int) RETURNS bytea[] IMMUTABLE RETURN app.trap()', _name);
  EXECUTE _query USING 'key';
END
$$;
SELECT throws_ok(format('SELECT pg_temp.call_after(%L)', c.change), '40001', NULL, c.rule)
  FROM (VALUES ('SELECT', 'a_replaced_gateway_is_not_planned'),
               ('ALTER FUNCTION app.%I RENAME TO aside', 'nor_is_a_function_that_took_its_name'),
               ('ALTER SCHEMA app RENAME TO aside; CREATE SCHEMA app; ALTER FUNCTION aside.trap SET SCHEMA app',
                'nor_one_in_a_schema_that_took_the_name_of_its_schema')) AS c (change, rule);
SELECT * FROM finish();
ROLLBACK;
