-- ACL entries applied to database roles.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
CREATE ROLE analyst;
CREATE ROLE intern IN ROLE analyst;
CREATE FUNCTION pg_temp.may(_operation text, _role text, _topic text DEFAULT 't') RETURNS boolean LANGUAGE sql AS $$
  SELECT find_denial(caller_with_roles(ARRAY[_role::name]), CASE _operation WHEN 'write' THEN 'produce' ELSE 'fetch' END, 'topic', _topic) IS NULL
$$;
CREATE FUNCTION pg_temp.entry(_name text, _pattern text, _principal text, _operation text, _permission text) RETURNS bigint
LANGUAGE sql AS $$
  SELECT add_acl_entries('{topic}', ARRAY[_name], ARRAY[_pattern], ARRAY[_principal], '{*}', ARRAY[_operation], ARRAY[_permission])
$$;
SELECT is(pg_temp.may('read', 'analyst'), true, 'without_entries_the_policy_decides');
SELECT is(pg_temp.may('write', 'analyst'), true, 'the_default_policy_is_open');
SELECT pg_temp.entry('t', 'literal', 'User:role:analyst', 'read', 'allow') \g /dev/null
SELECT is(array[pg_temp.may('read', 'analyst'), pg_temp.may('read', 'intern'), pg_temp.may('write', 'analyst'),
                pg_temp.may('read', 'pg_monitor'), pg_temp.may('write', 'pg_monitor', 'u')], '{t,t,f,f,t}',
          'an_entry_admits_only_roles_that_inherit_the_role');
SELECT is(pg_temp.may('write', session_user), true, 'administrators_bypass_acl_entries');
SELECT pg_temp.entry('*', 'literal', 'User:*', 'all', 'allow'), pg_temp.entry('t', 'prefixed', 'User:role:intern', 'all', 'deny') \g /dev/null
SELECT is(array[pg_temp.may('write', 'analyst'), pg_temp.may('read', 'intern'), pg_temp.may('write', 'pg_monitor', 'u')], '{t,f,t}',
          'a_deny_entry_takes_precedence');
SELECT * FROM finish();
ROLLBACK;
