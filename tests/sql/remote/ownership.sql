-- Tiered storage: which copy of a database may write to the store.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../tiering_helpers.sql
SELECT no_plan();

-- The states of checks that are 10 s apart. Each goes to all the addresses.
CREATE FUNCTION pg_temp.checks(_count int, _gap interval DEFAULT '10 s', _addresses text[] DEFAULT '{a}')
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _states text[];
BEGIN
  FOR _n IN 1 .. _count LOOP
    UPDATE remote_store SET changed_at = changed_at - _gap, checked_at = checked_at - _gap, confirmed_at = confirmed_at - _gap,
                            forced_at = forced_at - _gap;
    UPDATE remote_objects SET stored_at = stored_at - _gap;
    UPDATE remote_owner_tokens SET created_at = created_at - _gap, read_at = read_at - _gap;
    _states := _states || (SELECT string_agg(pg_temp.check_store(a), '/') FROM unnest(_addresses) a);
  END LOOP;
  RETURN array_to_string(_states, ' ');
END
$$;
CREATE FUNCTION pg_temp.may_write() RETURNS boolean LANGUAGE sql AS $$
  SELECT (pg_temp.begin_transfer()).key IS NOT NULL OR EXISTS (SELECT FROM begin_deletions('a', 0, 10))
$$;
CREATE FUNCTION pg_temp.copy_store(_to text) RETURNS void LANGUAGE sql AS $$
  DELETE FROM owner_object WHERE store = _to;
  INSERT INTO owner_object SELECT token, _to FROM owner_object WHERE store = 'a';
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
SELECT is(pg_temp.checks(2), 'foreign foreign', 'an_older_token_than_was_read_back_may_be_that_of_a_replica');
SELECT is(pg_temp.checks(1, '1 minute'), 'owner', 'or_of_a_late_write_so_the_store_is_adopted_if_no_other_is_in_use');

SELECT pg_temp.make_tiered('t', 3, '{}'), pg_temp.retain() \g /dev/null
INSERT INTO remote_objects (key, state, retired_at) VALUES ('old', 'retired', now() - interval '30 days');
SELECT ok(pg_temp.may_write(), 'the_owner_may_write');
SELECT is(pg_temp.check_store(_url => 's3://b/other'), 'foreign', 'a_broker_with_another_url_may_not');
SELECT ok(pg_temp.may_write(), 'and_does_not_stop_the_others');

CREATE TEMPORARY TABLE copied_tokens AS TABLE remote_owner_tokens;
SELECT begin_log_epoch() \g /dev/null
SELECT ok(NOT pg_temp.may_write(), 'a_new_epoch_stops_writes_at_once');
SELECT token AS before FROM owner_object \gset
SELECT is(pg_temp.checks(4), 'waiting waiting waiting waiting', 'the_database_then_watches_the_store');
SELECT is(pg_temp.checks(1, '5 minutes'), 'waiting', 'time_without_checks_does_not_count');
SELECT is(pg_temp.checks(5), 'waiting waiting waiting waiting waiting', 'so_the_wait_starts_again');
SELECT is((SELECT token FROM owner_object), :'before', 'and_nothing_is_written');
SELECT is(pg_temp.checks(1), 'owner', 'after_a_failover_it_ends');
SELECT is_empty('SELECT 1 FROM owner_object o JOIN copied_tokens c ON c.token::text = o.token', 'with_a_token_that_no_copy_knows');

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
SELECT set_remote_delete_delay('1 minute') \g /dev/null
SELECT is((SELECT count(*) FROM begin_deletions('a', 0, 10)), 0::bigint, 'and_restarts_the_deletion_delay');
SELECT is((check_remote_store('b1', 's3://b/p', 'a', 'stale', NULL, 60000, 10000, 0)).state, 'waiting', 'a_token_read_before_the_claim_is_ignored');
SELECT ok(pg_temp.may_write(), 'and_changes_nothing');
SELECT claim_remote_storage(), begin_log_epoch() \g /dev/null
SELECT is(pg_temp.checks(1), 'foreign', 'a_copy_does_not_inherit_an_unfinished_claim');

SELECT claim_remote_storage(), pg_temp.checks(2) \g /dev/null
UPDATE remote_store SET database_identity = 'other';
SELECT is(pg_temp.checks(8), rtrim(repeat('foreign ', 8)), 'a_restored_dump_never_takes_over_by_itself');
SELECT claim_remote_storage(), pg_temp.check_store('a#moved', 's3://c/moved'), pg_temp.check_store('a#moved', 's3://c/moved') \g /dev/null
SELECT ok(owns_remote_store('a#moved') AND NOT owns_remote_store('a'), 'a_claim_also_accepts_a_new_url');

-- Which addresses lead to the store.
SELECT claim_remote_storage(), pg_temp.checks(2), pg_temp.tier(), register_broker('b1', 'h:1', NULL, 's3://b/p') \g /dev/null
SELECT max(key) AS newest FROM remote_objects WHERE state = 'stored' \gset
SELECT is(pg_temp.checks(2, _addresses => '{a,a#proxy}'), 'owner/waiting owner/owner', 'a_second_address_of_the_store_is_confirmed');
SELECT pg_temp.checks(1), pg_temp.copy_store('copy') \g /dev/null
SELECT is(pg_temp.checks(3, _addresses => '{copy,a}'), 'waiting/owner waiting/owner foreign/owner', 'that_of_a_fresh_copy_is_not');
SELECT ok(NOT bool_or(s ~ '^owner'), 'nor_that_of_a_replica_that_receives_every_token')
  FROM generate_series(1, 10) n, LATERAL (SELECT pg_temp.copy_store('copy'), pg_temp.checks(1, _addresses => '{copy,a}') WHERE n > 0) c (_, s);
INSERT INTO owner_object VALUES (NULL, 'empty', :'newest');
SELECT is(pg_temp.checks(2, _addresses => '{a,empty}'), 'owner/foreign owner/foreign', 'a_wrong_endpoint_stops_only_its_broker');
SELECT matches((remote_storage_stats()).foreign_reason, 'is missing from the store .broker b1', 'and_is_reported');

UPDATE owner_object SET missing = :'newest' WHERE store = 'copy';
SELECT is(pg_temp.checks(2, '2 minutes', '{copy}'), 'foreign foreign', 'an_incomplete_copy_never_replaces_the_store');
SELECT matches((remote_storage_stats()).foreign_reason, 'lacks the object copy/' || :'newest', 'and_the_missing_object_is_named');
UPDATE owner_object SET missing = (SELECT key FROM remote_objects WHERE state = 'stored' AND base_offset = 0) WHERE store = 'copy';
SELECT is(pg_temp.checks(1, _addresses => '{copy}'), 'foreign', 'nor_does_one_that_has_only_the_newest_objects');
UPDATE owner_object SET missing = '' WHERE store = 'copy';
SELECT is(pg_temp.checks(2, _addresses => '{copy,a}'), 'owner/foreign owner/foreign', 'a_complete_one_does_when_the_store_is_unused');
SELECT ok(NOT owns_remote_store('a#proxy'), 'and_no_earlier_address_may_write');

SELECT claim_remote_storage() \g /dev/null
SELECT is(pg_temp.check_store('empty', 's3://b/typo'), 'foreign', 'a_claim_does_not_accept_a_store_without_the_newest_objects');
SELECT is(pg_temp.checks(2), 'claiming owner', 'and_is_completed_by_a_broker_with_the_right_one');
SELECT is(pg_temp.tiers('t'), '0 0 4 6', 'without_uploading_anything_again');
SELECT claim_remote_storage(force => true) \g /dev/null
SELECT is(pg_temp.checks(2, _addresses => '{empty}'), 'claiming owner', 'a_forced_claim_accepts_any_store');
SELECT is(pg_temp.tiers('t'), '0 0 - 6', 'and_has_the_local_records_uploaded_again');


SELECT claim_remote_storage(), pg_temp.checks(2), pg_temp.alter('t', '{"local.retention.bytes": 0}'), pg_temp.tier() \g /dev/null
UPDATE owner_object SET missing = (SELECT max(key) FROM remote_objects WHERE state = 'stored') WHERE store = 'a';
SELECT claim_remote_storage(force => true), pg_temp.checks(2), pg_temp.make_tiered('later', 2, '{}'), pg_temp.tier() \g /dev/null
SELECT claim_remote_storage() \g /dev/null
SELECT is(pg_temp.checks(2), 'claiming owner', 'a_loss_that_it_has_accepted_does_not_stop_later_claims');

SELECT * FROM finish();
ROLLBACK;
