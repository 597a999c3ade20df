-- A write to a topic that is open to all needs no ticket and no file size, and every restriction applies to the next call.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET track_functions = pl;
SELECT pgcursus.create_topic('plain', 1), pgcursus.create_topic('events', 1, '{"event_sourcing": true}') \g /dev/null
CREATE ROLE guarded_writer IN ROLE pgcursus_writer;

CREATE TEMPORARY TABLE writes (name text, call text);
INSERT INTO writes VALUES
  ('publish', $$pgcursus.publish('plain', key => 7, payload => 'value')$$),
  ('publish_now', $$pgcursus.publish_now('plain', key => 7, payload => 'value')$$),
  ('append_stream', $$pgcursus.append_stream('events', gen_random_uuid(), 1, 'Created', 'value')$$);

-- The SQLSTATE of each write for that role.
CREATE FUNCTION pg_temp.outcomes() RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
  _call   text;
  _states text[];
BEGIN
  FOREACH _call IN ARRAY ARRAY(SELECT w.call FROM writes w) LOOP
    BEGIN
      SET LOCAL ROLE guarded_writer;
      EXECUTE format('SELECT 1 / (%s IS NOT NULL)::int', _call);
      RESET ROLE;
      _states := _states || '00000'::text;
    EXCEPTION WHEN OTHERS THEN
      _states := _states || SQLSTATE;
    END;
  END LOOP;
  RETURN _states;
END
$$;

-- The outcomes after a change, which is rolled back.
CREATE FUNCTION pg_temp.outcomes_after(_change text) RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
  _states text[] := pg_temp.outcomes();  -- the session has its plans
BEGIN
  EXECUTE _change;
  _states := pg_temp.outcomes();
  RAISE no_data_found;
EXCEPTION WHEN no_data_found THEN
  RETURN _states;
END
$$;

CREATE FUNCTION pg_temp.guard_calls() RETURNS numeric LANGUAGE sql AS $$
  SELECT coalesce(sum(pg_stat_get_xact_function_calls(f)), 0)
    FROM unnest('{caller_ticket, verified_caller, find_denial, was_filled_when_planned, has_all_indexes}'::regproc[]) f
$$;

SELECT is(pg_temp.outcomes(), '{00000,00000,00000}', 'the_writes_succeed');
SELECT pg_temp.guard_calls() AS before \gset
SELECT pg_temp.outcomes() \g /dev/null
SELECT is(pg_temp.guard_calls() - :before, 0::numeric, 'they_call_no_guard');

SELECT is(pg_temp.outcomes_after(c.change), array_fill(c.state, '{3}'), c.name)
  FROM (VALUES
    ('a_policy_denies', $$UPDATE topic_definitions SET auth_policy = 'deny_write'$$, '42501'),
    ('an_entry_for_another_role_denies', $$SELECT pgcursus.add_acl_entry('topic', '*', 'User:role:other', 'write')$$, '42501'),
    ('an_entry_for_another_topic_allows', $$SELECT pgcursus.add_acl_entry('topic', 'other', 'User:role:other', 'write')$$, '00000'),
    ('required_acls_deny', 'UPDATE cluster_settings SET requires_acls = true, requires_authentication = true', '42501'),
    ('an_import_denies', 'UPDATE topic_definitions SET is_importing = true', '55000'),
    ('the_default_size_applies', 'UPDATE cluster_settings SET max_batch_bytes = 3', '22023'),
    ('the_default_size_applies_with_a_ticket',
     $$UPDATE cluster_settings SET max_batch_bytes = 3; UPDATE topic_definitions SET auth_policy = 'deny_read'$$, '22023'),
    ('the_own_size_overrides_the_default',
     $$UPDATE cluster_settings SET max_batch_bytes = 3; UPDATE topic_definitions SET configs = '{"max.message.bytes": 99}'$$, '00000'),
    ('a_restore_that_begins_is_noticed', 'TRUNCATE zz_last_table', '55000')
  ) AS c (name, change, state);
SELECT is(pg_temp.outcomes(), '{00000,00000,00000}', 'the_end_of_a_restore_is_noticed');

SELECT pgcursus.add_acl_entry('topic', '*', 'User:*', 'all') \g /dev/null
DISCARD PLANS;
SELECT is(pg_temp.calls('open_topic', 'SELECT ' || call), 0::bigint, name || '_makes_one_attempt_where_acls_are_used')
  FROM writes WHERE name <> 'publish';

SELECT finish();
ROLLBACK;
