-- A decision reads only the ACL entries of its resource.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SELECT create_topic(name, 1) FROM unnest('{open,team.a,team.secret,other}'::text[]) name \g /dev/null
INSERT INTO acl_entries
SELECT 'topic', 'team.' || n, kind, 'User:*', '*', 'all', 'deny'
  FROM generate_series(1, 1000) n, unnest('{literal,prefixed}'::text[]) kind;
INSERT INTO acl_entries VALUES ('topic', 't', 'prefixed', 'User:*', '*', 'read', 'allow'),
                               ('topic', 'team.secret', 'prefixed', 'User:*', '*', 'all', 'deny'),
                               ('topic', 'ope', 'literal', 'User:*', '*', 'all', 'deny'),
                               ('topic', 'other', 'literal', 'User:*', '*', 'all', 'deny');
CREATE TEMP VIEW reads AS
SELECT pg_stat_get_xact_tuples_returned('acl_entries'::regclass)
       + pg_stat_get_xact_tuples_returned('acl_entries_pkey'::regclass) AS total;

-- Autovacuum has not analyzed the table yet.
SELECT total AS before FROM reads \gset
SET SESSION AUTHORIZATION pgcursus_reader;
SELECT count(*) FROM pgcursus.topics \g /dev/null
RESET SESSION AUTHORIZATION;
SELECT cmp_ok(total - :before, '<', 100::bigint, 'other_entries_are_not_read_without_statistics') FROM reads;

ANALYZE acl_entries;
SELECT total AS before FROM reads \gset
SET SESSION AUTHORIZATION pgcursus_reader;
SELECT string_agg(topic, ' ' ORDER BY topic) AS visible FROM pgcursus.topics \gset
RESET SESSION AUTHORIZATION;
SELECT is(:'visible'::text, 'open team.a', 'literal_and_prefixed_entries_apply');
SELECT cmp_ok(total - :before, '<', 50::bigint, 'other_entries_are_not_read') FROM reads;

-- Each query costs one lookup for the nearest entry, one for *, and one for each prefix that this entry shares.
CREATE TEMP VIEW lookups AS SELECT pg_stat_get_xact_numscans('acl_entries_pkey'::regclass) AS total;
CREATE TEMP VIEW denial AS
SELECT find_denial(caller_with_roles('{pgcursus_reader}'), 'fetch', 'topic', 'telemetry.' || repeat('x', 100));
SELECT FROM denial WHERE find_denial IS NULL \g /dev/null
SELECT total AS before FROM lookups \gset
SELECT is(find_denial, NULL, 'a_short_prefix_applies_although_other_entries_sort_between') FROM denial;
SELECT cmp_ok(total - :before, '<=', 4::bigint, 'a_decision_looks_up_only_prefixes_that_can_have_entries_and_only_once') FROM lookups;
SELECT * FROM finish();
ROLLBACK;
