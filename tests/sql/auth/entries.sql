-- Adding, listing and removing ACL entries.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
-- Each entry is 'type name pattern principal host operation permission'.
CREATE FUNCTION pg_temp.call(_function text, _entries text[]) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
  _columns text;
BEGIN
  SELECT string_agg(quote_literal(c.words::text) || '::text[]', ', ' ORDER BY c.n) INTO _columns
    FROM (SELECT w.n, array_agg(w.word ORDER BY e.n) AS words
            FROM unnest(_entries) WITH ORDINALITY e (entry, n),
                 unnest(string_to_array(e.entry, ' ')) WITH ORDINALITY w (word, n)
           GROUP BY w.n) c;
  RETURN QUERY EXECUTE format('SELECT f::text FROM %I(%s) f', _function, _columns);
END
$$;
CREATE FUNCTION pg_temp.entries() RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(concat_ws(' ', e.resource_type, e.resource_name, e.pattern_type, e.principal, e.host, e.operation,
                              e.permission), '; ')
    FROM list_acl_entries() e
$$;
SELECT is(pg_temp.call('add_acl_entries', '{topic t literal User:a * read allow,group g- prefixed User:* * all deny}'),
          '2', 'entries_are_added');
SELECT is(pg_temp.call('add_acl_entries', '{topic t literal User:a * read allow,topic * literal User:a * read allow}'),
          '1', 'adding_an_existing_entry_is_no_error');
SELECT is(pg_temp.entries(), 'group g- prefixed User:* * all deny; topic * literal User:a * read allow; '
                             'topic t literal User:a * read allow', 'all_are_listed');
SELECT throws_ok(format('SELECT pg_temp.call(%L, %L)', 'add_acl_entries', ARRAY['topic u literal User:a * read allow', e]),
                 '23514', NULL, 'rejected: ' || e)
  FROM unnest('{any t literal User:a * read allow,topic t match User:a * read allow,topic t literal User:a * any allow,
                topic t literal User:a * read any}'::text[]) e;
SELECT is((SELECT string_agg(r, ' ') FROM pg_temp.call('remove_acl_entries',
             '{topic nope literal User:a * read allow,topic t literal User:a * read allow}') r), '2',
          'the_removed_entries_are_reported');
SELECT is(pg_temp.entries(), 'group g- prefixed User:* * all deny; topic * literal User:a * read allow',
          'the_others_stay');
SELECT is(ARRAY[add_acl_entry('topic', 'v', 'User:b', 'write'), add_acl_entry('topic', 'v', 'User:b', 'write'),
                add_acl_entry('topic', 'w', 'User:b', 'read', 'deny', 'prefixed', '10.0.0.0/8')], '{t,f,t}',
          'add_acl_entry_reports_whether_the_entry_is_new');
SELECT alike(pg_temp.entries(), '%; topic v literal User:b * write allow; topic w prefixed User:b 10.0.0.0/8 read deny',
             'an_entry_is_literal_and_allows_any_host_by_default');
SELECT throws_ok($$SELECT drop_acl_entry('topic', 'w', 'User:b', 'read')$$, '42704', NULL, 'drop_acl_entry_takes_no_filter');
SELECT is(ARRAY[drop_acl_entry('topic', 'v', 'User:b', 'write'), drop_acl_entry('topic', 'w', 'User:b', 'read', 'deny', 'prefixed', '10.0.0.0/8')], '{t,t}',
          'drop_acl_entry_deletes_an_equal_entry');
SELECT throws_like(format($$SELECT add_acl_entry(%s, 'read', 'deny', host => %L)$$, arguments, host), message,
                   format('an_entry_that_could_deny_nothing_is_rejected: %s, %s', arguments, host))
  FROM (VALUES ($$'topic', 't', 'billing'$$, '*', 'invalid ACL principal "billing"%'),
               ($$'topic', 't', 'role:shop'$$, '*', 'invalid ACL principal "role:shop"%'),
               ($$'topic', 't', 'User:'$$, '*', 'invalid ACL principal "User:"%'),
               ($$'topic', 'order*', 'User:a'$$, '*', 'invalid ACL resource name "order*"%'),
               ($$'topic', 'a,b', 'User:a'$$, '*', 'invalid ACL resource name "a,b"%'),
               ($$'cluster', 'mine', 'User:a'$$, '*', 'invalid ACL resource name "mine"%'),
               ($$'topic', 't', 'User:a'$$, '10.0.0.0/99', 'invalid ACL host "10.0.0.0/99"%'),
               ($$'topic', 't', 'User:a'$$, 'db.example.com', 'invalid ACL host "db.example.com"%'))
       AS cases (arguments, host, message);
SELECT is(ARRAY[add_acl_entry('topic', '_schema_a,b*', 'User:a', 'read'), add_acl_entry('group', 'a,b*', 'User:a', 'read'),
                add_acl_entry('cluster', 'kafka-cluster', 'User:a', 'describe', host => '::1')], '{t,t,t}',
          'subjects_and_groups_may_have_any_name');
SELECT pg_temp.call('add_acl_entries', '{topic t literal billing * read deny}') \g /dev/null
SELECT ok(drop_acl_entry('topic', 't', 'billing', 'read', 'deny'), 'an_invalid_entry_that_is_stored_can_be_dropped');
SELECT * FROM finish();
ROLLBACK;
