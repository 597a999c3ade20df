-- set_user, remove_user, list_users and login_users.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

CREATE FUNCTION pg_temp.set_user(
  _principal text, _permissions text[] DEFAULT '{admin}', _replace boolean DEFAULT false,
  _fill int DEFAULT 1)
RETURNS boolean LANGUAGE sql AS $$
  SELECT pgcursus.set_user(_principal, _permissions, decode(repeat('0' || _fill, 16), 'hex'), 20000,
                           decode(repeat('0' || _fill, 32), 'hex'), _replace)
$$;

SELECT ok(pg_temp.set_user('a', '{TOPIC.READ,group,group}'), 'a_new_user_is_new');
SELECT is((SELECT (l.principal, l.permissions)::text FROM list_users() l), '(a,"{group,topic.read}")',
          'permissions_are_kept_once_and_in_lower_case');
SELECT throws_ok($$SELECT pg_temp.set_user('a')$$, '23505', 'user "a" already exists',
                 'a_user_is_not_replaced_by_accident');
SELECT is(pg_temp.set_user('a', '{admin}', true, 2), false, 'a_user_can_be_replaced');
SELECT is((SELECT (l.permissions, encode(l.hash, 'hex'), l.iterations)::text FROM login_users() l),
          '(admin,' || repeat('02', 32) || ',20000)', 'replacing_a_user_sets_password_and_permissions');
SELECT is(set_user('a', '{*}', NULL, NULL, NULL, true), false, 'the_password_can_be_kept');
SELECT is((SELECT (l.permissions, encode(l.hash, 'hex'))::text FROM login_users() l),
          '(*,' || repeat('02', 32) || ')', 'permissions_can_change_while_the_password_is_kept');
SELECT set_user('a', '{*}', decode(repeat('01', 16), 'hex'), 20000, decode(repeat('02', 32) || repeat('03', 64), 'hex'),
                true), set_user('a', '{admin}', NULL, NULL, NULL, true) \g /dev/null
SELECT is((SELECT (encode(u.hash, 'hex'), encode(u.hash_sha512, 'hex'))::text FROM users u WHERE u.principal = 'a'),
          format('(%s,%s)', repeat('02', 32), repeat('03', 64)), 'a_second_hash_is_kept_beside_the_first');
SELECT pg_temp.set_user('a', '{*}', true, 2) \g /dev/null
SELECT is((SELECT u.hash_sha512 FROM users u WHERE u.principal = 'a'), NULL, 'the_second_hash_is_removed_with_the_password');
SELECT throws_ok($$SELECT set_user('b', '{*}', NULL, NULL, NULL, true)$$, 'P0002', NULL,
                 'an_unknown_user_has_no_password_to_keep');

SELECT throws_ok(format('SELECT pg_temp.set_user(%L)', p), '22023', NULL, 'no_principal_' || coalesce(p, 'null'))
  FROM unnest(ARRAY['', ' ', 'a b', 'a,b', E'a\n', E'a\x01', '*', 'role:a', repeat('x', 250), NULL]) p;
SELECT ok(pg_temp.set_user(p), 'principal_' || left(p, 10))
  FROM unnest(ARRAY[repeat('x', 249), 'ä', 'A', 'user@example.com', '**']) p;
SELECT throws_ok(format('SELECT pg_temp.set_user(''c'', %L)', p), '22023', NULL,
                 'no_permissions_' || coalesce(p, 'null'))
  FROM unnest(ARRAY['{}', '{read}', '{admin,NULL}', '{""}', NULL]) p;
SELECT throws_ok($$SELECT set_user('d', '{*}', '\x00', 20000, decode(repeat('00', 32), 'hex'))$$, '23514', NULL,
                 'a_short_salt_is_rejected');
SELECT throws_ok($$SELECT set_user('d', '{*}', decode(repeat('00', 16), 'hex'), 20000, '\x00')$$, '23514', NULL,
                 'a_short_hash_is_rejected');
SELECT throws_ok($$SELECT set_user('d', '{*}', decode(repeat('00', 16), 'hex'), 1, decode(repeat('00', 32), 'hex'))$$,
                 '23514', NULL, 'a_fast_hash_is_rejected');

SELECT is((SELECT array_agg(left(l.principal, 4)) FROM list_users() l),
          ARRAY['**', 'A', 'a', 'user', 'xxxx', 'ä'], 'users_are_listed_in_bytewise_order');
SELECT ok(remove_user('a'), 'a_user_is_removed');
SELECT is(remove_user('a'), false, 'once');
SELECT is((SELECT count(*) FROM login_users() l WHERE l.principal = 'a'), 0::bigint, 'a_removed_user_is_gone');

SELECT is(require_authentication(false), false, 'authentication_is_not_required_without_the_setting');
SELECT ok(require_authentication(true), 'a_broker_with_the_setting_requires_authentication');
SELECT ok(require_authentication(false), 'the_other_brokers_require_authentication_too');
SELECT waive_authentication() \g /dev/null
SELECT is(require_authentication(false), false, 'an_administrator_can_waive_the_requirement');
SELECT * FROM finish();
ROLLBACK;
