-- The audit log: attribution, privileges, bounds and retention.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
-- Returns the events since the last call.
CREATE FUNCTION pg_temp.events() RETURNS text LANGUAGE sql AS $$
  WITH taken AS (DELETE FROM audit_events RETURNING *)
  SELECT string_agg(concat_ws(' ', t.operation, t.object_type, t.object_name), '; ' ORDER BY t.event_id) FROM taken t
$$;
DELETE FROM audit_events;

SELECT pgcursus.create_topic('orders', 2, '{"retention.ms": 5000}');
SELECT alter_topic('orders', 2, '{"retention.ms": 6000}') \g /dev/null
SELECT is((SELECT a.details FROM audit_log a WHERE a.operation = 'alter_topic_configs'), '{"retention.ms": "6000"}',
          'details_name_only_what_changed');
SELECT is((SELECT array_agg(DISTINCT a.principal || ' ' || a.protocol || ' ' || a.outcome) FROM audit_log a),
          ARRAY['role:' || session_user || ' sql ok'], 'an_sql_session_is_recorded_as_its_role');
SELECT is(pg_temp.events(), 'create_topic topic orders; alter_topic_configs topic orders', 'creation_is_recorded');
SELECT pgcursus.create_topic('orders', if_not_exists => true), add_partitions('orders', 5, true, NULL, NULL),
       pgcursus.publish_now('orders', payload => 'v'::text, key => 'k'::text, partition => 0);
SELECT is(pg_temp.events(), NULL, 'validation_and_publishing_and_calls_without_effect_are_not_recorded');

SELECT save_topic('orders', 'alter', _configs => '{"sasl.jaas.config": "hunter2", "team": "shop"}', _keeps_unknown => true);
SELECT is((SELECT a.details FROM audit_log a), '{"sasl.jaas.config": "[hidden]", "team": "shop"}', 'secrets_are_hidden');
SELECT save_topic('orders', 'alter', _configs => jsonb_build_object('team', repeat('é', 9000)), _keeps_unknown => true);
SELECT ok((SELECT max(octet_length(a.details::text)) FROM audit_log a) <= 4096, 'details_are_bounded');
SELECT is((SELECT string_agg(a.details ->> 'team', '' ORDER BY a.event_id) FROM audit_log a), 'shop' || repeat('é', 9000),
          'a_long_value_is_recorded_in_pieces');
DELETE FROM audit_events;
SELECT save_topic('orders', 'alter', jsonb_build_object('read_acl', ARRAY(SELECT repeat('p', 200) || generate_series(1, 30)) || '{eve}'::text[]),
                  _configs => jsonb_build_object('a', repeat('x', 5000), 'retention.ms', '1234'), _keeps_unknown => true) \g /dev/null
SELECT is((SELECT count(*) FROM audit_log a WHERE a.details IN ('{"retention.ms": "1234"}', '{"read_acl": ["eve"]}')), 2::bigint,
          'padding_hides_neither_a_config_nor_an_element_of_a_list');
SELECT save_topic('orders', 'alter', '{"read_acl": []}') \g /dev/null
DELETE FROM audit_events;

CREATE TABLE public.audited_rows (id int PRIMARY KEY);
SELECT pgcursus.outbox('public.audited_rows', 'orders');
SET LOCAL ROLE pgcursus_writer;
SELECT pgcursus_internal.audit_outbox(pgcursus_internal.caller_ticket(), 'public.audited_rows', 'orders', true);
RESET ROLE;
SELECT pgcursus.drop_outbox('public.audited_rows');
SELECT is(replace(pg_temp.events(), 'public.', ''), 'create_outbox table audited_rows; remove_outbox table audited_rows',
          'outboxes_are_recorded_and_a_writer_cannot_invent_a_change');

SELECT add_partitions('orders', 3, false, NULL, NULL);
SELECT FROM trim_partitions(ARRAY[(SELECT t.log_id FROM topic_definitions t WHERE t.name = 'orders')], '{0}', '{-1}');
SELECT pgcursus.add_acl_entry('topic', 'x', 'User:a', 'read');
SELECT pgcursus.drop_acl_entry('topic', 'x', 'User:a', 'read');
SELECT pgcursus.set_client_quota('a', '', '{"producer_byte_rate": 5}');
SELECT pgcursus.create_bucket('b'), pgcursus.drop_bucket('b'), pgcursus.create_object_store('s');
SELECT FROM create_delegation_token('token-' || gen_random_uuid(), sha256('secret'), pg_temp.credential(256), pg_temp.credential(512),
                                    'a', 'a', NULL, '{}', 0);
SELECT change_delegation_token(sha256('secret'), 'a', 0);
SELECT is((SELECT count(*) FROM audit_log a WHERE a::text LIKE '%' || encode(sha256('secret'), 'hex') || '%'), 0::bigint,
          'the_secret_of_a_token_is_not_recorded');
SELECT set_subject_settings('s', '{"compatibility": "NONE"}');
SELECT delete_topic('orders', false);
SELECT is(regexp_replace(pg_temp.events(), ' token-[0-9a-f-]+', '', 'g'),
          'add_partitions topic orders; delete_records topic orders; create_acl acl x; delete_acl acl x; set_quota quota a; '
          'create_bucket bucket b; delete_bucket bucket b; create_object_store object_store s; '
          'create_delegation_token delegation_token; expire_delegation_token delegation_token; '
          'alter_subject_settings subject s; delete_topic topic orders', 'each_change_is_recorded_once');

-- Attribution.
GRANT EXECUTE ON FUNCTION pgcursus.create_object_store TO pgcursus_writer;
SET LOCAL ROLE pgcursus_broker;
SELECT pgcursus_internal.set_client('alice', 'alice', '10.0.0.1', 'kafka');
SELECT pgcursus.create_object_store('by-client');
SELECT string_agg(e.object_name, ' ') AS reported FROM pgcursus_internal.client_audit_events() e \gset
SET LOCAL ROLE pgcursus_writer;
SELECT set_config('pgcursus.client', replace(current_setting('pgcursus.client'), 'alice', 'bob'), true);
SELECT pgcursus.create_object_store('forged');
SET LOCAL ROLE pgcursus_broker;
SELECT pgcursus_internal.set_client(NULL, NULL, NULL, NULL);
SELECT pgcursus.create_object_store('by-broker');
RESET ROLE;
SELECT is((SELECT array_agg(a.principal || ' ' || a.protocol ORDER BY a.event_id) FROM audit_log a),
          '{alice kafka,role:pgcursus_writer sql,role:pgcursus_broker sql}', 'only_a_broker_can_name_a_client');
SELECT is(:'reported'::text, 'by-client', 'the_broker_gets_the_events_of_its_client');

-- Privileges.
SELECT is((SELECT array_agg(r || ' ' || t)
             FROM unnest('{pgcursus_broker,pgcursus_reader,pgcursus_writer}'::text[]) r,
                  unnest('{pgcursus.audit_log,pgcursus_internal.audit_events}'::text[]) t
            WHERE has_table_privilege(r, t, 'SELECT, INSERT, UPDATE, DELETE, TRUNCATE')
               OR has_function_privilege(r, 'pgcursus.set_audit_retention(interval)', 'EXECUTE')
               OR has_function_privilege(r, 'pgcursus_internal.audit(text, text, text, jsonb, text)', 'EXECUTE')),
          NULL, 'only_the_owner_reads_or_changes_the_log');
SELECT throws_ok($$SELECT record_audit_events('[{"operation": "delete_topic", "outcome": "ok", "occurrences": 1}]')$$,
                 '22023', NULL, 'a_broker_cannot_invent_a_successful_change');

-- Retention.
UPDATE audit_events e SET occurred_at = now() - interval '3 days' WHERE e.object_name = 'forged';
SELECT is((SELECT e.done FROM expire_audit_events() e), 0::bigint, 'recent_events_are_kept');
SELECT throws_ok($$SELECT pgcursus.set_audit_retention('0')$$, '22023', NULL, 'retention_has_a_minimum');
SELECT pgcursus.set_audit_retention('2 days');
SELECT is((SELECT e.done FROM expire_audit_events() e), 1::bigint, 'old_events_are_deleted');
SELECT is(pg_temp.events(), 'create_object_store object_store by-client; create_object_store object_store by-broker; '
                            'set_audit_retention cluster', 'a_change_of_retention_is_recorded');
SELECT * FROM finish();
ROLLBACK;
