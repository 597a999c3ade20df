-- The settings, errors and privileges of create_topic(), alter_topic() and drop_topic().
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE FUNCTION pg_temp.shown(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT format('%s %s %s %s %s %s', t.partition_count, t.partitioner, t.cleanup_policy, t.retention_ms, t.auth_policy, t.read_acl)
    FROM topic_definitions t WHERE t.name = _topic
$$;

SELECT create_topic('t', 2, '{"retention.ms": 5, "cleanup.policy": ["compact", "delete"], "preallocate": true,
                              "partitioner": "hash_key", "auth_policy": "acl", "read_acl": ["a", "role:b"]}') \g /dev/null
SELECT is(pg_temp.shown('t'), '2 hash_key delete,compact 5 acl {a,role:b}', 'settings_may_have_json_types');
SELECT ok(alter_topic('t', 3, '{"retention.ms": "6"}'), 'an_existing_topic_is_altered');
SELECT is(pg_temp.shown('t'), '3 hash_key delete,compact 6 acl {a,role:b}', 'omitted_settings_are_kept');
SELECT revision FROM topic_definitions WHERE name = 't' \gset
SELECT alter_topic('t', 3, '{"retention.ms": 6}'), alter_topic('t', NULL, NULL) \g /dev/null
SELECT is((SELECT t.revision FROM topic_definitions t WHERE t.name = 't'), :revision::bigint, 'repeating_a_change_does_nothing');
SELECT alter_topic('t', settings => '{"retention.ms": null, "cleanup.policy": null, "partitioner": null,
                                      "auth_policy": null, "read_acl": null}') \g /dev/null
SELECT is(pg_temp.shown('t'), '3 murmur2 delete  open {}', 'null_restores_the_default');

SELECT throws_ok(format('SELECT alter_topic(''t'', %s, %L)', partitions, settings), '22023', 'cannot alter topic "t": ' || reason, reason)
  FROM (VALUES (2, '{}', 'partitions cannot be decreased from 3 to 2'),
               (0, '{}', 'invalid number of partitions 0: expected a positive integer'),
               (4, '[]', 'settings must be a JSON object, not []'),
               (4, '{"partitions": 9}', 'partitions is an argument, not a setting'),
               (4, '{"retention.ms": 1, "retention_ms": 2}', 'duplicate topic config "retention.ms"'),
               (4, '{"flush.ms": [1]}', 'invalid value for topic config "flush.ms": expected a string, number or boolean, not an array'),
               (4, '{"partitioner": "x"}', 'invalid value "x" for topic setting "partitioner": expected one of murmur2, hash_key, round_robin'),
               (4, '{"read_acl": ["a,b"]}', 'invalid value ["a,b"] for topic setting "read_acl": expected an array of names without commas'),
               (4, '{"read_acl": [null]}', 'invalid value [null] for topic setting "read_acl": expected an array of names without commas'),
               (4, jsonb_build_object('write_acl', ARRAY[repeat('a', 65535), 'b'])::text,
                'topic setting "write_acl" is too long: expected at most 64 KiB, with a comma between names'),
               (4, '{"write_acl": "a"}', 'invalid value "a" for topic setting "write_acl": expected an array of names without commas')
       ) AS v (partitions, settings, reason);
SELECT lives_ok($$SELECT alter_topic('t', settings => jsonb_build_object('write_acl', ARRAY[repeat('a', 65534), 'b']))$$,
                'a_list_may_have_64_kib');
UPDATE topic_definitions t SET write_acl = t.write_acl || '{c}' WHERE t.name = 't';
SELECT alter_topic('t', settings => '{"retention.ms": 7}') \g /dev/null
SELECT is((SELECT t.write_acl[2:] FROM topic_definitions t WHERE t.name = 't'), '{b,c}', 'a_longer_list_of_an_earlier_release_is_kept');
SELECT throws_ok($$SELECT create_topic(NULL)$$, '22023', NULL, 'a_topic_needs_a_name');
SELECT throws_ok(format('SELECT %s(''missing'')', f), '42704', 'topic "missing" does not exist', f || '_needs_the_topic')
  FROM unnest('{alter_topic,drop_topic}'::text[]) f;
SELECT ok(NOT alter_topic('missing', 2, if_exists => true) AND NOT drop_topic('missing', if_exists => true), 'if_exists_accepts_a_missing_topic');
SELECT is(pg_temp.shown('missing'), NULL, 'altering_does_not_create');
SELECT count(*) FROM pg_temp.create_topic('replay', 2, _idempotent => true, _event_sourcing => true, _aggregate_replay => true) \g /dev/null
SELECT throws_like($$SELECT alter_topic('replay', settings => '{"partitioner": "murmur2"}')$$, '%aggregate_replay topic cannot be changed%',
                   'aggregates_keep_their_partitions');

CREATE TABLE public.customers (id int PRIMARY KEY, email text);
SELECT outbox('public.customers', 't', key => 'email') \g /dev/null
SELECT throws_like($$SELECT drop_topic('t')$$, 'cannot drop topic "t": writes to table %customers would fail%', 'an_outbox_keeps_its_topic');
SELECT throws_ok($$SELECT alter_topic('t', settings => '{"auth_policy": "deny_write"}')$$, '55006', NULL, 'an_outbox_keeps_its_access');
ALTER TABLE public.customers RENAME email TO mail;
SELECT lives_ok($$INSERT INTO public.customers VALUES (1, 'a'); SET CONSTRAINTS ALL IMMEDIATE$$, 'an_outbox_follows_a_renamed_key');
SELECT drop_outbox('public.customers', 't') \g /dev/null
SET LOCAL lock_timeout = '7s';
SELECT ok(drop_topic('t'), 'an_unused_topic_is_dropped');
SELECT is(current_setting('lock_timeout'), '7s', 'the_rest_of_the_migration_keeps_its_lock_timeout');
SELECT ok(create_topic('t'), 'the_name_can_be_reused_at_once');

GRANT EXECUTE ON FUNCTION pgcursus.create_topic, pgcursus.alter_topic, pgcursus.drop_topic TO pgcursus_reader;
SET LOCAL ROLE pgcursus_reader;
SELECT pgcursus.create_topic('g'), pgcursus.alter_topic('g', 2), pgcursus.alter_topic('g', settings => '{"flush.ms": 1}'),
       pgcursus.drop_topic('g') \g /dev/null
SELECT count(*) AS described FROM pgcursus.help h WHERE h.name ~ '^(create|alter|drop)_topic$' AND h.description ~ 'Example' \gset
RESET ROLE;
SELECT is(:described, 3, 'help_describes_the_granted_functions');
SELECT is(ARRAY(SELECT e.operation FROM audit_events e
                 WHERE e.object_name = 'g' AND e.principal = 'role:pgcursus_reader' ORDER BY e.event_id),
          '{create_topic,add_partitions,alter_topic_configs,delete_topic}', 'every_change_is_audited');
SELECT * FROM finish();
ROLLBACK;
