-- decode_payload() skips the authorizer for a schema that is open to all. It must decide as the authorizer does.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE ROLE test_reader IN ROLE pgcursus_reader;
SELECT create_topic(t, 1) FROM unnest('{a,b,a.dlq}'::text[]) t \g /dev/null
INSERT INTO schema_texts (schema_id, schema_type, fingerprint, schema_text, guid)
SELECT n, 'JSON', '', '{}', n FROM generate_series(1, 9) n;
-- Schema 6 has two subjects, schema 7 references schema 1, and schema 9 has no subject.
INSERT INTO subject_versions (subject, version, schema_id)
VALUES ('a-value', 1, 1), ('b-key', 1, 2), ('a', 1, 3), ('absent-value', 1, 4), ('a.dlq-value', 1, 5), ('a-key', 1, 6),
       ('b-value', 1, 6), ('outer', 1, 7), ('-value', 1, 8);
INSERT INTO schema_references VALUES (7, 1, 'inner', 'a-value', 1);

CREATE FUNCTION pg_temp.decoded() RETURNS int[] LANGUAGE plpgsql AS $$
DECLARE
  _ids int[];
BEGIN
  SET LOCAL ROLE test_reader;
  _ids := ARRAY(SELECT n FROM generate_series(1, 10) n WHERE pgcursus.decode_payload('\x00'::bytea || int4send(n) || '1') = '1');
  RESET ROLE;
  RETURN _ids;
END
$$;
SELECT is(pg_temp.decoded(), '{1,2,3,4,5,6,7,8}', 'every_schema_with_a_subject_is_open');
UPDATE topic_definitions SET auth_policy = 'acl' WHERE name = 'a';
SELECT is(pg_temp.decoded(), '{2,3,4,5,6,8}', 'a_policy_closes_the_subjects_of_its_topic_and_their_referrers');
UPDATE topic_definitions SET auth_policy = 'open';
SELECT add_acl_entry('topic', '_schema_b', 'User:alice', 'all', pattern_type => 'prefixed'),
       add_acl_entry('topic', 'absent', 'User:alice', 'all') \g /dev/null
SELECT is(pg_temp.decoded(), '{1,3,5,6,7,8}', 'so_do_the_entries_of_a_subject_or_its_topic');
DELETE FROM acl_entries;
UPDATE cluster_settings SET requires_acls = true, requires_authentication = true;
SELECT is(pg_temp.decoded(), '{}', 'required_acls_close_every_schema');

-- Random policies and entries. The entries that match a name are also compared with a scan of all entries.
CREATE FUNCTION pg_temp.pick(VARIADIC _values text[]) RETURNS text LANGUAGE sql AS $$
  SELECT _values[1 + floor(random() * cardinality(_values))]
$$;
CREATE FUNCTION pg_temp.differences() RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
  _names CONSTANT text[] := '{*,*a,a,a.,a.dlq,ab,absent,b,A,_,_schema_,_schema_a,_schema_a-value,_schema_outer,zz}';
BEGIN
  FOR _round IN 1..60 LOOP
    UPDATE cluster_settings SET requires_acls = random() < 0.1;
    UPDATE topic_definitions SET auth_policy = pg_temp.pick('open', 'open', 'acl', 'deny_read', 'deny_write');
    DELETE FROM acl_entries;
    INSERT INTO acl_entries
    SELECT 'topic', pg_temp.pick(VARIADIC _names), pg_temp.pick('literal', 'prefixed'),
           pg_temp.pick('User:alice', 'User:role:test_reader'), '*', 'all', pg_temp.pick('allow', 'allow', 'deny')
      FROM generate_series(1, _round % 2 * (_round % 7))
        ON CONFLICT DO NOTHING;
    IF pg_temp.decoded() <> ARRAY(SELECT n FROM generate_series(1, 10) n WHERE sql_may_read_schema(caller_with_roles('{test_reader}'), n)) THEN
      RETURN NEXT format('the schemas in round %s', _round);
    END IF;
    RETURN QUERY
    SELECT format('the entries of %s in round %s', n, _round)
      FROM unnest(_names || ''::text) n
     WHERE ARRAY(SELECT DISTINCT e::text FROM matching_acl_entries('topic', n) e ORDER BY 1)
           <> ARRAY(SELECT e::text FROM acl_entries e
                     WHERE CASE e.pattern_type WHEN 'prefixed' THEN starts_with(n, e.resource_name) ELSE e.resource_name IN ('*', n) END
                     ORDER BY 1);
  END LOOP;
END
$$;
SELECT setseed(0.5) \g /dev/null
SELECT is_empty('SELECT pg_temp.differences()', 'the_shortcuts_agree_with_the_plain_decision');
SELECT * FROM finish();
ROLLBACK;
