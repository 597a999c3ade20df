-- Tiered storage: which copy of a database may write to the store.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../tiering_helpers.sql
SELECT no_plan();

-- The states of checks that are 10 s apart.
CREATE FUNCTION pg_temp.checks(_count int, _gap interval DEFAULT '10 s') RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _states text[];
BEGIN
  FOR _n IN 1 .. _count LOOP
    UPDATE remote_store SET changed_at = changed_at - _gap, checked_at = checked_at - _gap;
    UPDATE remote_owner_tokens SET created_at = created_at - _gap;
    _states := _states || pg_temp.check_store();
  END LOOP;
  RETURN array_to_string(_states, ' ');
END
$$;
CREATE FUNCTION pg_temp.may_write() RETURNS boolean LANGUAGE sql AS $$
  SELECT pg_temp.begin_upload() IS NOT NULL OR EXISTS (SELECT FROM begin_deletions('s3://b/p', 0, 0, 10))
$$;

SELECT is(pg_temp.checks(1), 'new', 'an_empty_store_is_claimed');
UPDATE owner_object SET token = 'other';
SELECT is(pg_temp.checks(1), 'foreign', 'unless_another_copy_was_faster');
UPDATE owner_object SET token = NULL;
SELECT is(pg_temp.checks(2), 'new owner', 'the_claim_holds_once_the_token_is_read_back');
SELECT token AS old FROM owner_object \gset
SELECT is(pg_temp.checks(2), 'owner owner', 'the_owner_remains_the_owner');
SELECT isnt((SELECT token FROM owner_object), :'old', 'and_writes_new_tokens');
UPDATE owner_object SET token = :'old';
SELECT is(pg_temp.checks(1), 'owner', 'a_write_that_arrives_late_does_no_harm');

SELECT pg_temp.make_tiered('t', 3, '{}'), pg_temp.retain() \g /dev/null
INSERT INTO remote_objects (key, state, retired_at) VALUES ('old', 'retired', now() - interval '30 days');
SELECT ok(pg_temp.may_write(), 'the_owner_may_write');
SELECT is(pg_temp.check_store('s3://b/other'), 'foreign', 'a_broker_with_another_url_may_not');
SELECT ok(pg_temp.may_write(), 'and_does_not_stop_the_others');

SELECT begin_log_epoch() \g /dev/null
SELECT ok(NOT pg_temp.may_write(), 'a_new_epoch_stops_writes_at_once');
SELECT token AS before FROM owner_object \gset
SELECT is(pg_temp.checks(4), 'waiting waiting waiting waiting', 'the_database_then_watches_the_store');
SELECT is(pg_temp.checks(1, '5 minutes'), 'waiting', 'time_without_checks_does_not_count');
SELECT is(pg_temp.checks(5), 'waiting waiting waiting waiting waiting', 'so_the_wait_starts_again');
SELECT is((SELECT token FROM owner_object), :'before', 'and_nothing_is_written');
SELECT is(pg_temp.checks(1), 'owner', 'after_a_failover_it_ends');

SELECT begin_log_epoch(), pg_temp.checks(2) \g /dev/null
UPDATE owner_object SET token = gen_random_uuid();
SELECT is(pg_temp.checks(8), rtrim(repeat('foreign ', 8)), 'in_a_clone_the_token_of_the_original_appears');
SELECT ok(NOT pg_temp.may_write(), 'so_the_clone_never_writes');
SELECT after_restore() \g /dev/null
SELECT is(pg_temp.checks(1), 'foreign', 'not_even_after_after_restore');
UPDATE owner_object SET token = NULL;
SELECT is(pg_temp.checks(1), 'foreign', 'a_missing_token_is_not_replaced_once_there_are_objects');

SELECT claim_remote_storage() \g /dev/null
SELECT is((SELECT url FROM remote_store), 's3://b/p', 'the_files_keep_their_urls_until_a_broker_completes_a_claim');
SELECT is(pg_temp.checks(2), 'claiming owner', 'a_claim_takes_over');
SELECT is((SELECT count(*) FROM begin_deletions('s3://b/p', 60000, 0, 10)), 0::bigint, 'and_restarts_the_deletion_delay');
SELECT is((check_remote_store('s3://b/p', 'stale', 60000, 10000)).state, 'waiting', 'a_token_read_before_the_claim_is_ignored');
SELECT ok(pg_temp.may_write(), 'and_changes_nothing');
SELECT claim_remote_storage(), begin_log_epoch() \g /dev/null
SELECT is(pg_temp.checks(1), 'foreign', 'a_copy_does_not_inherit_an_unfinished_claim');

SELECT claim_remote_storage(), pg_temp.checks(2) \g /dev/null
UPDATE remote_store SET database_identity = 'other';
SELECT is(pg_temp.checks(8), rtrim(repeat('foreign ', 8)), 'a_restored_dump_never_takes_over_by_itself');
SELECT claim_remote_storage(), pg_temp.check_store('s3://c/moved'), pg_temp.check_store('s3://c/moved') \g /dev/null
SELECT ok(owns_remote_store('s3://c/moved'), 'a_claim_also_accepts_a_new_url');

SELECT * FROM finish();
ROLLBACK;
