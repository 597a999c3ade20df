-- Topic authorization policies apply to database roles in every function and view that reads or writes records.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT pg_temp.create_topic(t, 1, _auth_policy => p, _read_acl => r::text[], _write_acl => w::text[], _event_sourcing => true)
  FROM (VALUES ('free', 'open', '{}', '{}'), ('closed', 'deny_read', '{*}', '{*}'), ('fixed', 'deny_write', '{*}', '{*}'),
               ('star', 'acl', '{*}', '{*}'), ('team', 'acl', '{alice,role:test_team}', '{role:test_head}'),
               ('locked', 'acl', '{test_team}', '{role:test_ghost}')) AS v (t, p, r, w) \g /dev/null
SELECT pg_temp.append_events(t.name, '{k}', '{1}') FROM topic_definitions t \g /dev/null

CREATE ROLE test_user;
CREATE ROLE test_team;
CREATE ROLE test_head IN ROLE test_team;
CREATE ROLE test_pool NOINHERIT IN ROLE test_head;
CREATE ROLE test_admin IN ROLE pgcursus_owner;
GRANT pgcursus_reader, pgcursus_writer TO test_user, test_team, test_head, test_admin;
GRANT USAGE ON SCHEMA public TO pgcursus_reader;
GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA pgcursus, pgcursus_internal TO test_pool;
GRANT USAGE ON SCHEMA pgcursus, pgcursus_internal TO test_pool;
GRANT SELECT ON pgcursus.records, pgcursus.streams, caller_tickets TO test_pool;

-- Returns the topics for which a role may run a statement. %L in the statement is the topic.
CREATE FUNCTION pg_temp.allowed(_role text, _statement text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _topic text;
  _found text[] := '{}';
BEGIN
  FOREACH _topic IN ARRAY '{free,closed,fixed,star,team,locked}'::text[] LOOP
    BEGIN
      EXECUTE format('SET LOCAL ROLE %I', _role);
      EXECUTE format(_statement, _topic);
      _found := _found || _topic;
      RAISE EXCEPTION SQLSTATE 'ZZZZZ';
    EXCEPTION WHEN insufficient_privilege OR SQLSTATE 'ZZZZZ' THEN
      NULL;
    END;
  END LOOP;
  RETURN array_to_string(_found, ' ');
END
$$;
CREATE FUNCTION pg_temp.shown(_role text, _view text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _found text;
BEGIN
  EXECUTE format('SET LOCAL ROLE %I', _role);
  EXECUTE format('SELECT string_agg(DISTINCT topic, '' '') FROM pgcursus.%I', _view) INTO _found;
  RESET ROLE;
  RETURN _found;
END
$$;

SELECT is(pg_temp.allowed(r, s), e, r || ' ' || substring(s FROM '\w+\('))
  FROM (VALUES ('test_user', 'free fixed star'), ('test_team', 'free fixed star team'),
               ('test_head', 'free fixed star team'), ('test_pool', 'free fixed star'),
               ('test_admin', 'free closed fixed star team locked')) AS v (r, e)
 CROSS JOIN unnest(ARRAY['SELECT * FROM pgcursus.read(%L, 0)', $$SELECT * FROM pgcursus.read_stream(%L, 'k')$$,
                         $$SELECT pgcursus.commit_offset('g' || %L, %1$L, 0, 1)$$]) AS u (s);
SELECT is(pg_temp.shown(r, v), e, r || ' sees ' || v)
  FROM (VALUES ('test_user', 'fixed free star'), ('test_head', 'fixed free star team'), ('test_pool', 'fixed free star'),
               ('test_admin', 'closed fixed free locked star team')) AS w (r, e)
 CROSS JOIN unnest('{records,streams}'::text[]) AS u (v);
SELECT is(pg_temp.allowed(r, s), e, r || ' ' || substring(s FROM '\w+\('))
  FROM (VALUES ('test_user', 'free closed star'), ('test_team', 'free closed star'),
               ('test_head', 'free closed star team'), ('test_pool', 'free closed star'),
               ('test_admin', 'free closed star')) AS v (r, e)
 CROSS JOIN unnest(ARRAY[$$SELECT pgcursus.publish(%L, 'k', 'v')$$,
                         $$SELECT pgcursus.append_stream(%L, 'k', 2, 'e', 'v')$$]) AS u (s);

-- Without SET ROLE the session user is checked. A SECURITY DEFINER function does not lend its owner's access.
CREATE FUNCTION public.lent() RETURNS bigint LANGUAGE sql SECURITY DEFINER AS $$ SELECT count(*) FROM pgcursus.read('team', 0) $$;
ALTER FUNCTION public.lent() OWNER TO test_team;
SET LOCAL SESSION AUTHORIZATION test_team;
SELECT count(*) AS seen FROM pgcursus.read('team', 0) \gset
SELECT public.lent() AS lent \gset
RESET SESSION AUTHORIZATION;
SELECT is(:seen + :lent, 2, 'the_session_user_is_checked');
SELECT is(pg_temp.allowed('test_user', 'SELECT public.lent(), %L'), '', 'a_function_does_not_lend_the_rights_of_its_owner');
SELECT throws_like($$SET LOCAL ROLE test_user; SELECT * FROM pgcursus.read('team', 0)$$,
                   'the auth_policy acl of topic "team" denies read access to role "test_user"', 'the_error_names_the_role');
RESET ROLE;

SELECT * FROM finish();
ROLLBACK;
