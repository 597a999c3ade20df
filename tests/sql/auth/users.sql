-- set_user, drop_user, list_users and login_users.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

CREATE FUNCTION pg_temp.set_user(
  _principal text, _permissions text[] DEFAULT '{admin}', _replace boolean DEFAULT false,
  _fill int DEFAULT 1)
RETURNS boolean LANGUAGE sql AS $$
  SELECT pgcursus.set_user(_principal, _permissions, pg_temp.credential(256, _fill), NULL, _replace)
$$;
CREATE FUNCTION pg_temp.stored(_principal text) RETURNS text[] LANGUAGE sql AS $$
  SELECT ARRAY[l.permissions, l.scram_sha256, l.scram_sha512] FROM login_users() l WHERE l.principal = _principal
$$;

SELECT ok(pg_temp.set_user('a', '{TOPIC.READ,group,group}'), 'a_new_user_is_new');
SELECT is((SELECT (l.principal, l.permissions)::text FROM list_users() l), '(a,"{group,topic.read}")',
          'permissions_are_kept_once_and_in_lower_case');
SELECT throws_ok($$SELECT pg_temp.set_user('a')$$, '23505', 'user "a" already exists',
                 'a_user_is_not_replaced_by_accident');
SELECT is(pg_temp.set_user('a', '{admin}', true, 2), false, 'a_user_can_be_replaced');
SELECT is(pg_temp.stored('a'), ARRAY['admin', pg_temp.credential(256, 2), NULL], 'replacing_a_user_sets_password_and_permissions');
SELECT is(set_user('a', '{*}', NULL, NULL, true), false, 'the_password_can_be_kept');
SELECT is(pg_temp.stored('a'), ARRAY['*', pg_temp.credential(256, 2), NULL], 'permissions_can_change_while_the_password_is_kept');
SELECT set_user('a', NULL, NULL, pg_temp.credential(512), true) \g /dev/null
SELECT is(pg_temp.stored('a'), ARRAY['*', NULL, pg_temp.credential(512)], 'a_new_password_replaces_both_credentials');
SELECT set_credential('a', pg_temp.credential(256)), set_credential('k', pg_temp.credential(512)) \g /dev/null
SELECT is(pg_temp.stored('a'), ARRAY['*', pg_temp.credential(256), pg_temp.credential(512)], 'set_credential_changes_one_mechanism');
SELECT is(pg_temp.stored('k'), ARRAY['', NULL, pg_temp.credential(512)], 'set_credential_creates_a_user_without_permissions');
SELECT is(ARRAY[delete_credential('k', false), delete_credential('k', true), delete_credential('a', true)], '{f,t,t}',
          'only_an_existing_credential_is_deleted');
SELECT is(pg_temp.stored('k'), NULL, 'a_user_is_deleted_with_its_last_credential');
SELECT is(pg_temp.stored('a'), ARRAY['*', pg_temp.credential(256), NULL], 'the_other_credential_is_kept');
SELECT throws_ok($$SELECT set_user('b', '{*}', NULL, NULL, true)$$, 'P0002', NULL,
                 'an_unknown_user_has_no_password_to_keep');

SELECT throws_ok(format('SELECT pg_temp.set_user(%L)', p), '22023', NULL, 'no_principal_' || coalesce(p, 'null'))
  FROM unnest(ARRAY['', E'a\n', E'a\x01', '*', 'role:a', repeat('x', 250), NULL]) p;
SELECT ok(pg_temp.set_user(p), 'principal_' || left(p, 10))
  FROM unnest(ARRAY[repeat('x', 249), 'ä', 'A', 'user@example.com', 'CN=a b,O=c', '**']) p;
SELECT throws_ok(format('SELECT pg_temp.set_user(''c'', %L)', p), '22023', NULL,
                 'no_permissions_' || coalesce(p, 'null'))
  FROM unnest(ARRAY['{read}', '{admin,NULL}', '{""}']) p;
SELECT throws_ok(format('SELECT set_user(''d'', ''{*}'', %L, NULL)', c), '23514', NULL, 'a_credential_is_rejected_with_' || fault)
  FROM (VALUES ('password', 'no_format'), (pg_temp.credential(512), 'the_other_mechanism'),
               (replace(pg_temp.credential(256), '4096', '4095'), 'too_few_iterations'),
               (replace(pg_temp.credential(256), '4096', '2000001'), 'too_many_iterations'),
               (replace(pg_temp.credential(256), 'c2FsdA==', 'c2Fsd'), 'a_malformed_salt'),
               (replace(pg_temp.credential(512), '-512', '-256'), 'keys_of_the_wrong_size')) v (c, fault);

SELECT is((SELECT array_agg(left(l.principal, 4)) FROM list_users() l),
          ARRAY['**', 'A', 'CN=a', 'a', 'user', 'xxxx', 'ä'], 'users_are_listed_in_bytewise_order');
SELECT ok(drop_user('a'), 'a_user_is_removed');
SELECT throws_ok($$SELECT drop_user('a')$$, '42704', NULL, 'once');
SELECT is((SELECT count(*) FROM login_users() l WHERE l.principal = 'a'), 0::bigint, 'a_removed_user_is_gone');

SELECT is(require_authentication(false), false, 'authentication_is_not_required_without_the_setting');
SELECT ok(require_authentication(true), 'a_broker_with_the_setting_requires_authentication');
SELECT ok(require_authentication(false), 'the_other_brokers_require_authentication_too');
SELECT waive_authentication() \g /dev/null
SELECT is(require_authentication(false), false, 'an_administrator_can_waive_the_requirement');
SELECT * FROM finish();
ROLLBACK;
