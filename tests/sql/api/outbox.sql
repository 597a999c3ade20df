-- outbox(): publishing the rows of a user's table; privileges; identifiers that need quoting.
BEGIN;
\ir ../helpers.sql
\ir ../outbox_helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 1) \g /dev/null
SELECT count(*) FROM pg_temp.create_topic('u', 1) \g /dev/null
CREATE ROLE shop;
CREATE ROLE clerk;
GRANT pgcursus_writer TO shop;
CREATE SCHEMA "My Shop" AUTHORIZATION shop;
GRANT USAGE ON SCHEMA "My Shop" TO clerk;
SET ROLE shop;
CREATE TABLE "My Shop"."Order's" (id int PRIMARY KEY, "Name" text, doc json, raw bytea, h jsonb);
GRANT INSERT ON "My Shop"."Order's" TO clerk;
SELECT pgcursus.outbox('"My Shop"."Order''s"', 't', events => '{insert,update,delete}') \g /dev/null
RESET ROLE;

CREATE FUNCTION pg_temp.published(_topic text DEFAULT 't') RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _before bigint := (SELECT p.end_offset FROM pgcursus.partitions p WHERE p.topic = _topic);
BEGIN
  PERFORM pg_temp.relay();
  RETURN (SELECT string_agg(coalesce(encode(r.key, 'escape'), 'NULL') || '=' || coalesce(encode(r.payload, 'escape'), 'NULL')
                            || coalesce(' ' || r.headers::text, ''), '; ' ORDER BY r."offset")
            FROM pgcursus.read(_topic, 0, _before) r);
END
$$;
SET ROLE clerk;
INSERT INTO "My Shop"."Order's" (id, "Name") VALUES (1, 'x'), (2, 'y');
RESET ROLE;
SELECT is(pg_temp.published(), '1={"h": null, "id": 1, "doc": null, "raw": null, "Name": "x"}; '
                               '2={"h": null, "id": 2, "doc": null, "raw": null, "Name": "y"}',
          'rows_are_published_for_any_writing_role');
UPDATE "My Shop"."Order's" SET doc = '{"a":1,  "b": "\\u0041"}', raw = '\x00ff', h = '{"trace": "4f1"}' WHERE id = 1;
DELETE FROM "My Shop"."Order's" WHERE id = 2;
DELETE FROM "My Shop"."Order's" WHERE id = 2;
SELECT alike(pg_temp.published(), '1={%"Name": "x"}; 2=NULL', 'updates_give_the_new_row_and_deletes_none');

SELECT outbox('"My Shop"."Order''s"', 't', key => 'Name', payload => 'doc', headers => 'h', events => '{update}') \g /dev/null
SELECT outbox('"My Shop"."Order''s"', 'u', payload => 'raw', events => '{update}') \g /dev/null
UPDATE "My Shop"."Order's" SET id = id;
INSERT INTO "My Shop"."Order's" VALUES (3);
SELECT is(pg_temp.published(), $$x={"a":1,  "b": "\\\\u0041"} {"trace": "4f1"}$$, 'columns_are_published_byte_by_byte');
SELECT is((SELECT string_agg(encode(r.key, 'escape') || '=' || encode(r.payload, 'escape'), ' ') FROM records r
            WHERE r.topic = 'u'), $$1=\000\377$$, 'to_several_topics_if_need_be');
SELECT drop_outbox('"My Shop"."Order''s"', 'u') \g /dev/null
UPDATE "My Shop"."Order's" SET id = id WHERE id = 1;
SELECT is(pg_temp.relay(), 1::bigint, 'one_outbox_may_be_removed');
SELECT drop_outbox('"My Shop"."Order''s"') \g /dev/null
SELECT is((SELECT count(*) FROM pg_trigger t WHERE t.tgrelid = '"My Shop"."Order''s"'::regclass), 0::bigint, 'all_outboxes_may_be_removed');

CREATE TABLE pg_temp.visits (at date NOT NULL, page text) PARTITION BY RANGE (at);
CREATE TABLE pg_temp.visits_1 PARTITION OF pg_temp.visits FOR VALUES FROM ('2026-01-01') TO ('2026-02-01');
CREATE TABLE pg_temp.visits_2 (page text, at date NOT NULL);
ALTER TABLE pg_temp.visits ATTACH PARTITION pg_temp.visits_2 FOR VALUES FROM ('2026-02-01') TO ('2026-03-01');
SELECT outbox('pg_temp.visits', 't', key => 'page') \g /dev/null
INSERT INTO pg_temp.visits VALUES ('2026-01-01', 'a'), ('2026-02-01', 'b');
INSERT INTO pg_temp.visits_2 VALUES ('c', '2026-02-02');
SELECT is(pg_temp.published(), 'a={"at": "2026-01-01", "page": "a"}; b={"at": "2026-02-01", "page": "b"}; '
                               'c={"at": "2026-02-02", "page": "c"}', 'rows_of_partitions_are_published_once');

CREATE TABLE pg_temp.stock (c int PRIMARY KEY);
SELECT outbox('pg_temp.stock', 't', events => '{insert,update}') \g /dev/null
INSERT INTO pg_temp.stock VALUES (1);
INSERT INTO pg_temp.stock VALUES (1), (2) ON CONFLICT (c) DO UPDATE SET c = 3;
SELECT is(pg_temp.published(), '1={"c": 1}; 3={"c": 3}; 2={"c": 2}', 'one_statement_may_update_and_insert');
SELECT format('ALTER TRIGGER pgcursus_outbox_%s_insert ON pg_temp.stock RENAME TO renamed', left(md5('t'), 8)) \gexec
INSERT INTO pg_temp.stock VALUES (4);
SELECT is(pg_temp.published(), '4={"c": 4}', 'a_renamed_trigger_publishes');
SELECT drop_outbox('pg_temp.stock', 't') \g /dev/null
SELECT is((SELECT count(*) FROM pg_trigger t WHERE t.tgrelid = 'pg_temp.stock'::regclass), 0::bigint, 'names_do_not_matter');

-- Unusual keys and values.
CREATE TABLE pg_temp.odd ("k %s" text, doc json, h json);
SELECT outbox('pg_temp.odd', 't', 'k %s', 'doc', 'h', '{insert,update}') \g /dev/null
INSERT INTO pg_temp.odd VALUES ('', '"\u0000"', '[]'), (NULL, '1', NULL);
SELECT is(pg_temp.published(), '="\\u0000" {"pgcursus-invalid-headers": "[]"}; NULL=1', 'any_value_of_the_table_is_published');
INSERT INTO pg_temp.odd SELECT 'same', to_json(n) FROM generate_series(1, 90) n;
SELECT is(pg_temp.published(), (SELECT string_agg('same=' || n, '; ') FROM generate_series(1, 90) n),
          'rows_that_share_a_key_are_all_published');
DELETE FROM pg_temp.odd WHERE "k %s" = 'same';
ALTER TABLE pg_temp.odd ADD UNIQUE ("k %s");
SELECT outbox('pg_temp.odd', 't', 'k %s', 'doc', 'h', '{insert,update,delete}') \g /dev/null
SELECT throws_ok('INSERT INTO pg_temp.odd VALUES (NULL)', '23502', NULL, 'a_null_key_is_rejected_if_deletes_are_published');
DELETE FROM pg_temp.odd;
SELECT is(pg_temp.published(), '=NULL {"pgcursus-invalid-headers": "[]"}', 'an_older_row_with_a_null_key_gets_no_tombstone');
INSERT INTO pg_temp.odd VALUES ('j', 'null');
SELECT is(pg_temp.published(), 'j=null', 'json_null_is_a_value_and_not_a_tombstone');
SET array_nulls = off;
SET plpgsql.extra_errors = 'too_many_rows, strict_multi_assignment';
DELETE FROM pg_temp.odd WHERE "k %s" = 'j';
RESET array_nulls;
RESET plpgsql.extra_errors;
SELECT is(pg_temp.published(), 'j=NULL', 'settings_of_the_session_do_not_matter');
DROP TABLE pg_temp.odd;

-- A choice of columns.
CREATE TABLE pg_temp.users (id int PRIMARY KEY, c text, "Plan" text, doc json, password_hash text);
SELECT outbox('pg_temp.users', 't', events => '{insert,update,delete}', columns => '{Plan,c,doc,c}') \g /dev/null
INSERT INTO pg_temp.users VALUES (1, 'a@example.com', 'free', NULL, 'secret');
SELECT is(pg_temp.published(), '1={"c": "a@example.com", "doc": null, "Plan": "free"}', 'only_the_listed_columns_are_published');
ALTER TABLE pg_temp.users ADD token text DEFAULT 'secret';
UPDATE pg_temp.users SET password_hash = 'other', "Plan" = "Plan";
SELECT is(pg_temp.published(), NULL, 'an_update_of_other_columns_publishes_nothing');
UPDATE pg_temp.users SET "Plan" = NULL;
UPDATE pg_temp.users SET id = 2;
SELECT is(pg_temp.published(), '1={"c": "a@example.com", "doc": null, "Plan": null}; 1=NULL; 2={"c": "a@example.com", "doc": null, "Plan": null}',
          'an_update_of_a_listed_column_or_the_key_is_published');
UPDATE pg_temp.users SET doc = '"\u0000"';
UPDATE pg_temp.users SET token = NULL;
SELECT is(pg_temp.published(), '2={"Plan":null,"c":"a@example.com","doc":"\\u0000"}', 'a_value_that_jsonb_rejects_reveals_no_other_column');
SELECT throws_ok(format($$SELECT outbox('pg_temp.users', 't', %s)$$, a), c, NULL, 'outbox_rejects: ' || a)
  FROM (VALUES ($$columns => '{}'$$, '22023'), ($$columns => '{id,NULL}'$$, '22023'), ($$columns => '{id}', payload => 'c'$$, '22023'),
               ($$columns => '{id,nope}'$$, '42703'), ($$columns => '{ctid}'$$, '42703'), ('events => NULL', '22023')) v (a, c);
DROP TABLE pg_temp.users;

-- ALTER TABLE on the source table.
CREATE TABLE public.items (id int PRIMARY KEY);
SELECT outbox('public.items', 'u', events => '{insert,update,delete}') \g /dev/null
SELECT pg_temp.relay() \g /dev/null
INSERT INTO public.items VALUES (1), (2);
ALTER TABLE public.items ALTER id TYPE bigint;
ALTER TABLE public.items RENAME id TO number;
ALTER TABLE public.items RENAME TO things;
ALTER TABLE public.things SET SCHEMA "My Shop";
DELETE FROM "My Shop".things WHERE number = 1;
SELECT is(pg_temp.published('u'), '1={"id": 1}; 2={"id": 2}; 1=NULL', 'the_outbox_follows_the_table_and_its_primary_key');
GRANT TRUNCATE ON "My Shop".things TO clerk;
SET ROLE clerk;
SELECT throws_like('TRUNCATE "My Shop".things', '%cannot read all its rows', 'truncate_fails_if_it_cannot_publish_tombstones');
RESET ROLE;
CREATE TABLE pg_temp.parts (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE TABLE pg_temp.part PARTITION OF pg_temp.parts DEFAULT;
SELECT outbox('pg_temp.parts', 't', events => '{insert,update,delete}') \g /dev/null
ALTER TABLE pg_temp.parts DETACH PARTITION pg_temp.part;
INSERT INTO pg_temp.part VALUES (1);
TRUNCATE pg_temp.part;
SELECT is(pg_temp.published(), NULL, 'a_detached_partition_publishes_nothing');
ALTER TABLE pg_temp.parts ATTACH PARTITION pg_temp.part DEFAULT;
ALTER TABLE pg_temp.parts OWNER TO shop;
ALTER TABLE pg_temp.part OWNER TO clerk;
INSERT INTO pg_temp.parts VALUES (2);
TRUNCATE pg_temp.part;
SELECT is(pg_temp.published(), '2={"id": 2}; 2=NULL', 'a_partition_publishes_as_the_owner_of_the_table_with_the_outbox');
SELECT throws_ok($$SELECT outbox('pg_temp.part', 'u')$$, '42501', NULL, 'a_partition_needs_its_own_privileges_for_another_topic');
ALTER TABLE pg_temp.part OWNER TO shop;
SELECT pg_temp.published('u'), outbox('pg_temp.part', 'u'), drop_outbox('pg_temp.parts') \g /dev/null
INSERT INTO pg_temp.parts VALUES (3);
SELECT is(pg_temp.published('u'), '3={"id": 3}', 'removing_the_outbox_of_a_table_keeps_that_of_its_partition');
SELECT is((SELECT count(*) FROM pg_trigger t WHERE t.tgrelid = 'pg_temp.part'::regclass), 1::bigint, 'the_partition_keeps_only_its_own_triggers');
DROP TABLE pg_temp.parts;

-- Changes of the topic that would make the application's writes fail.
CREATE FUNCTION pg_temp.reason(_call text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _detail text;
BEGIN
  EXECUTE 'SELECT ' || _call;
  RETURN NULL;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  RETURN _detail::jsonb ->> 'reason';
END
$$;
ALTER TABLE "My Shop".things OWNER TO shop;
CREATE FUNCTION pg_temp.acl(_change text, _principal text) RETURNS text LANGUAGE sql AS $$
  SELECT format($f$%s_acl_entries('{topic}', '{u}', '{literal}', '{User:%s}', '{*}', '{write}', '{allow}')$f$, _change, _principal)
$$;
SELECT alike(pg_temp.reason($$delete_topic('u', false)$$), '%table "My Shop".things%', 'deleting_the_topic_is_rejected');
SELECT alike(pg_temp.reason($$pg_temp.create_topic('u', _auth_policy => 'deny_write')$$), '%"My Shop".things%role:shop%',
             'a_policy_that_denies_the_owner_is_rejected');
SELECT alike(pg_temp.reason(pg_temp.acl('add', 'alice')), '%"My Shop".things%', 'an_acl_without_the_owner_is_rejected');
SELECT is(pg_temp.reason(pg_temp.acl('add', 'role:shop')), NULL, 'the_owner_can_be_allowed');
SELECT is(pg_temp.reason(pg_temp.acl('add', 'alice')), NULL, 'other_roles_can_be_allowed_once_the_owner_is');
SELECT alike(pg_temp.reason(pg_temp.acl('remove', 'role:shop')), '%"My Shop".things%', 'the_owner_cannot_be_removed_from_the_acl_again');
DROP TABLE "My Shop".things;
SELECT is(pg_temp.reason($$delete_topic('u', false)$$), NULL, 'a_dropped_table_leaves_nothing_behind');

-- Privileges.
CREATE FUNCTION pg_temp.error_as(_role text, _call text) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
  EXECUTE format('SET LOCAL ROLE %I', _role);
  EXECUTE 'SELECT ' || _call;
  RETURN NULL;
EXCEPTION WHEN OTHERS THEN
  RETURN SQLSTATE;
END
$$;
GRANT USAGE ON SCHEMA "My Shop" TO pgcursus_writer;
CREATE TABLE "My Shop".clerks (id int PRIMARY KEY);
ALTER TABLE "My Shop".clerks OWNER TO clerk;
SELECT is(pg_temp.error_as(r.role, r.call), r.code, r.name)
  FROM (VALUES
    ('clerk', $$pgcursus.outbox('"My Shop".clerks', 't')$$, '42501', 'creating_an_outbox_requires_write_permission'),
    ('pgcursus_writer', $$pgcursus.outbox('"My Shop"."Order''s"', 't')$$, '42501', 'creating_an_outbox_requires_table_ownership'),
    ('shop', $$pgcursus.outbox('"My Shop"."Order''s"', 'nope')$$, '42704', 'an_unknown_topic_is_rejected'),
    ('shop', $$pgcursus.outbox('"My Shop"."Order''s"', 't', key => 'nope')$$, '42703', 'so_is_an_unknown_column'),
    ('shop', $$pgcursus.outbox('"My Shop"."Order''s"', 't', events => '{truncate}')$$, '22023', 'and_another_event'),
    ('shop', $$pgcursus.outbox('"My Shop"."Order''s"', 't')$$, NULL, 'the_owner_may')) AS r (role, call, code, name);
RESET ROLE;
REVOKE pgcursus_writer FROM shop;
SELECT throws_ok($$INSERT INTO "My Shop"."Order's" VALUES (9)$$, '42501', NULL, 'revoking_the_privilege_to_publish_stops_the_outbox');
SELECT * FROM finish();
ROLLBACK;
