-- Code gets no more rights than the role that PostgreSQL runs it as, in whichever session that happens.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE ROLE test_app IN ROLE pgcursus_reader, pgcursus_writer;
CREATE ROLE test_payroll IN ROLE pgcursus_reader, pgcursus_writer;
CREATE SCHEMA app AUTHORIZATION test_app;
GRANT USAGE ON SCHEMA app TO test_payroll;
SELECT pgcursus.create_topic(t, 1), publish_now(t, 'k', 'secret') FROM unnest('{salaries,prices}'::text[]) t \g /dev/null
SELECT add_acl_entry('topic', 'salaries', 'User:role:test_payroll', 'all') \g /dev/null

SET LOCAL ROLE test_app;
CREATE TABLE app.results (result text);
-- Records which of five things it can do with each topic.
CREATE FUNCTION app.probe() RETURNS int LANGUAGE plpgsql AS $$
DECLARE
  _topic     text;
  _statement text;
  _found     text := '';
  _count     bigint;
BEGIN
  FOREACH _topic IN ARRAY '{prices,salaries}'::text[] LOOP
    FOREACH _statement IN ARRAY ARRAY[
      'SELECT count(*) FROM pgcursus.read(%L, 0)', 'SELECT count(*) FROM pgcursus.records WHERE topic = %L',
      'SELECT count(*) FROM pgcursus.records(%L, last => 1)',
      'SELECT pgcursus.publish(%L, ''k'', ''v'')', 'SELECT count(*) FROM pgcursus.topics WHERE topic = %L']
    LOOP
      BEGIN
        EXECUTE format(_statement, _topic) INTO _count;
      EXCEPTION WHEN insufficient_privilege THEN
        _count := 0;
      END;
      _found := _found || sign(_count);
    END LOOP;
  END LOOP;
  INSERT INTO app.results VALUES (_found);
  RETURN 1;
END
$$;
CREATE FUNCTION app.disguised(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN app.probe(); END';
CREATE FUNCTION app.as_definer() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS 'BEGIN PERFORM app.probe(); RETURN NEW; END';
CREATE TABLE app.indexed AS SELECT 1 AS n;
CREATE INDEX ON app.indexed (app.disguised(n));
CREATE MATERIALIZED VIEW app.refreshed AS SELECT app.probe();
CREATE TABLE app.triggered (n int);
CREATE TRIGGER probe BEFORE INSERT ON app.triggered FOR EACH ROW EXECUTE FUNCTION app.as_definer();
GRANT INSERT ON app.triggered TO test_payroll;
CREATE TABLE app.parent (n int PRIMARY KEY);
CREATE TABLE app.child (n int DEFAULT app.probe() REFERENCES app.parent ON DELETE SET DEFAULT);
INSERT INTO app.parent VALUES (1), (2);
INSERT INTO app.child VALUES (2);
RESET ROLE;

CREATE FUNCTION pg_temp.probed(_statement text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  DELETE FROM app.results;
  EXECUTE _statement;
  RESET ROLE;
  RETURN (SELECT string_agg(DISTINCT r.result, ' ') FROM app.results r);
END
$$;
SELECT is(pg_temp.probed('SELECT app.probe()'), '1111111111', 'an_administrator_can_use_both_topics');
SELECT is(pg_temp.probed(s), '1111100000', 'the_code_has_the_rights_of_its_role: ' || s)
  FROM unnest(ARRAY['ANALYZE app.indexed', 'REINDEX TABLE app.indexed', 'REFRESH MATERIALIZED VIEW app.refreshed',
                    'INSERT INTO app.triggered VALUES (1)', 'SET LOCAL ROLE test_payroll; INSERT INTO app.triggered VALUES (1)',
                    'DELETE FROM app.parent WHERE n = 2']) s;

-- A ticket is useless to another role, and in a later statement.
SET LOCAL ROLE test_payroll;
SELECT caller_ticket() AS old_ticket \gset
RESET ROLE;
SELECT advance_clock('1 us') \g /dev/null
SELECT throws_ok(format($$SELECT read_as(%s, 'salaries', 0, 0, 1, 'read_committed')$$, t), '42501', 'invalid caller ticket', n)
  FROM (VALUES (quote_literal(:'old_ticket'), 'a_ticket_expires'), ('NULL', 'a_ticket_is_required'),
               ($$left(caller_ticket(), 64) || 'test_payroll'$$, 'a_ticket_names_its_role')) AS v (t, n);

-- Every function that runs as the owner for a reader or a writer needs a ticket, except those listed here.
CREATE TEMP VIEW entry_points AS
SELECT p.*
  FROM pg_proc p
 WHERE p.prosecdef AND p.pronamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)
   AND has_function_privilege('test_app', p.oid, 'EXECUTE');
SELECT set_eq($$SELECT proname::text FROM entry_points WHERE proargnames[1] IS DISTINCT FROM '_ticket'$$, ARRAY[
  -- These use no topic's data.
  'other_headers', 'unpack_arrays', 'fail_unsupported_codec', 'fail_offloaded_record', 'reject_record_change',
  'check_storage_snapshot', 'registered_brokers', 'relay_outbox', 'relay_status', 'dead_letter_id', 'is_dead_letter',
  -- These serve the views.
  'is_authorized', 'partition_end', 'group_state', 'count_live_members', 'count_jobs', 'earliest_due_time', 'outbox_states',
  -- These act for the owner of a table or function.
  'publish_rows', 'check_connector_step',
  -- These serve the conditions of an outbox's triggers, and publish nothing.
  'outbox_queries', 'stage_change',
  -- This needs an ID that only consume_as() returns.
  'end_batch'
], 'every_other_entry_point_takes_a_ticket');
SELECT throws_ok(format('SELECT %s(%s)', p.proname,
                        (SELECT string_agg(CASE t::regtype::text WHEN 'text' THEN '''salaries''' WHEN 'boolean' THEN 'true'
                                                                 WHEN 'text[]' THEN 'ARRAY[''1-1-0-0-a'']'
                                                                 WHEN 'bytea' THEN 'decode(''0000000001'', ''hex'')'
                                                                 ELSE 'NULL::' || t::regtype END, ', ' ORDER BY n)
                           FROM unnest(p.proargtypes) WITH ORDINALITY AS a (t, n))),
                 '42501', 'invalid caller ticket', p.proname || ' verifies its ticket')
  FROM entry_points p
 WHERE p.proargnames[1] = '_ticket' AND p.proname NOT IN ('read_as', 'take_as', 'begin_connector_grant', 'reset_topics_as', 'show_queue_configs',
                                                          'change_connector_as');

-- The audit log names the role whose code has made a change, and believes no setting of that code.
CREATE FUNCTION app.configure() RETURNS text LANGUAGE sql SECURITY DEFINER RETURN pgcursus.configure_queue('borrowed', 2);
ALTER FUNCTION app.configure OWNER TO test_app;
SELECT app.configure() \g /dev/null
SELECT configure_queue('after_borrowing', 2) \g /dev/null
SELECT set_config('pgcursus.client', repeat('0', 64) || '{"principal": "alice", "protocol": "kafka"}', true),
       set_config('pgcursus.acting_role', repeat('0', 64) || 'alice', true), pgcursus.create_topic('after_forging', 1) \g /dev/null
SELECT results_eq(
  $$SELECT e.principal COLLATE "default" FROM audit_events e
     WHERE e.object_name IN ('borrowed', 'after_borrowing', 'after_forging') ORDER BY e.event_id$$,
  ARRAY['role:test_app', 'role:' || session_user::text COLLATE "default", 'role:' || session_user::text COLLATE "default"],
  'a_change_is_attributed_to_the_role_of_its_code');

-- A queue and its configs are protected like its topics.
SELECT configure_queue('printers', topic => 'salaries') \g /dev/null
SET LOCAL ROLE test_app;
SELECT throws_ok(s, '42501', 'group "printers" consumes a topic that role "test_app" may not read', s)
  FROM unnest(ARRAY[$$SELECT pgcursus.take('printers', 'prices')$$, $$SELECT pgcursus.configure_queue('printers', 2)$$]) s;
RESET ROLE;
SELECT add_acl_entry('group', 'printers', 'User:role:test_payroll', 'read') \g /dev/null
SET LOCAL ROLE test_payroll;
SELECT throws_like($$SELECT pgcursus.configure_queue('printers', 2)$$, '%denies alter_configs access%', 'read_does_not_cover_configs');

-- Dead letters follow their source.
SELECT is(reject(receipt), 1, 'a_job_fails') FROM take('printers', 'salaries');
RESET ROLE;
SELECT lives_ok($$SET LOCAL ROLE test_payroll; SELECT pgcursus.read('salaries.dlq', 0); RESET ROLE$$, 'its_worker_reads_dead_letters');
SELECT add_acl_entry('topic', 'salaries', 'User:role:test_payroll', 'read', 'deny') \g /dev/null
SELECT throws_like($$SET LOCAL ROLE test_payroll; SELECT pgcursus.read('salaries.dlq', 0)$$, 'the ACL of topic "salaries" denies%',
                   'revoking_access_to_a_topic_covers_its_dead_letters');
SAVEPOINT with_source;
SELECT drop_topic('salaries') \g /dev/null
SELECT find_denial(caller_with_roles('{test_payroll}'), 'fetch', 'topic', 'salaries.dlq') IS NOT NULL AS is_denied \gset
ROLLBACK TO with_source;
SELECT ok(:'is_denied', 'deleting_the_topic_does_not_open_them');
SELECT pgcursus.create_topic(repeat('x', 249), 1) \g /dev/null
SELECT dead_letter_topic((topic_definition(repeat('x', 249))).log_id, '.DLQ') \g /dev/null
SELECT is((SELECT s.name FROM dead_letter_source(hashed_topic_name(repeat('x', 249), '.DLQ')) s), repeat('x', 249),
          'the_source_of_a_shortened_name_is_found');

-- An outbox has its owner's rights only if the owner has created it.
CREATE TABLE app.payments (id int PRIMARY KEY);
GRANT ALL ON app.payments TO test_app;
SET LOCAL ROLE test_app;
SELECT throws_like($$SELECT pgcursus.outbox('app.payments', 'salaries')$$, 'must be owner%', 'only_the_owner_creates_an_outbox');
CREATE TRIGGER a AFTER INSERT ON app.payments FOR EACH ROW WHEN (stage_change('salaries', 'INSERT', NEW.tableoid, NEW.ctid, ARRAY[NULL, 'k', 'v']::bytea[], 0))
  EXECUTE FUNCTION publish_rows('salaries', '{"events": ["insert"]}');
SELECT throws_like('INSERT INTO app.payments VALUES (1)', '%denies write access to role "test_app"', 'forged_triggers_do_not_publish');
RESET ROLE;
SELECT outbox('app.payments', 'salaries') \g /dev/null
SET LOCAL ROLE test_app;
SELECT lives_ok('INSERT INTO app.payments VALUES (1)', 'the_owners_outbox_publishes_for_every_role');
RESET ROLE;
SELECT * FROM finish();
ROLLBACK;
