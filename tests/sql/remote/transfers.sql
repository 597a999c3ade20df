-- Tiered storage: what an object contains, and when its records leave PostgreSQL.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../tiering_helpers.sql
SELECT no_plan();
SELECT pg_temp.check_store(), pg_temp.check_store() \g /dev/null

-- Offloading.
SELECT pg_temp.make_tiered('t', 4, '{}'), pg_temp.tier(), pg_temp.alter('t', '{"local.retention.bytes": 0}') \g /dev/null
SELECT pg_temp.retain() \g /dev/null
SELECT is(pg_temp.tiers('t'), '0 0 6 8', 'retention_itself_offloads_nothing');
SELECT ok(pg_temp.finish_offload(pg_temp.begin_transfer()), 'a_segment_is_offloaded_once_it_has_been_read_back');
SELECT ok(NOT pg_temp.finish_offload(pg_temp.begin_transfer(), _is_damaged => true), 'but_not_if_an_object_is_damaged');
SELECT is(pg_temp.states('t'), '0-2:stored 2-4:retired 4-6:retired', 'that_object_is_retired_with_the_later_ones');
SELECT is((SELECT (p.earliest_offset, p.remote_end_offset, p.remote_bytes)::text FROM partition_states p), '(2,2,7)',
          'and_the_uploaded_range_ends_before_it');
SELECT ok(pg_temp.finish_upload((pg_temp.begin_transfer()).key), 'its_records_are_uploaded_again');
SELECT is((SELECT transfer_failures FROM cleaner_states), 1, 'with_a_backoff_in_case_the_store_damages_every_object');

CREATE FUNCTION pg_temp.offloads_after(_change text) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  _transfer     CONSTANT transfers := pg_temp.begin_transfer();
  _is_offloaded boolean;
BEGIN
  EXECUTE _change;
  _is_offloaded := pg_temp.finish_offload(_transfer);
  RAISE query_canceled;
EXCEPTION WHEN query_canceled THEN
  RETURN _is_offloaded;
END
$$;
SELECT ok(pg_temp.offloads_after('SELECT'), 'the_new_object_can_be_offloaded');
SELECT ok(NOT pg_temp.offloads_after(c.change), 'but not if meanwhile ' || c.event)
  FROM (VALUES
    ('the store has become foreign', $$UPDATE owner_object SET token = NULL; SELECT pg_temp.check_store()$$),
    ('the database was cloned or has failed over', 'SELECT begin_log_epoch()'),
    ('another address has replaced the store', $$UPDATE remote_store SET addresses = '{other}'$$),
    ('the store has an outdated token', $$INSERT INTO remote_owner_tokens (number, read_at) VALUES (99, now())$$),
    ('the lease has ended', 'UPDATE cleaner_states SET transfer_until = now()'),
    ('a reader in SQL has appeared', $$SELECT commit_offset('g', 't', 0, 3)$$),
    ('the local limit was raised', $$SELECT pg_temp.alter('t', '{"local.retention.bytes": 1000}')$$),
    ('the object was replaced',
     'SELECT upload_again(log_id, 0, NULL), pg_temp.finish_upload((pg_temp.begin_transfer()).key) FROM partition_states')
  ) AS c (event, change);
CREATE FUNCTION pg_temp.fail_offload() RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _transfer transfers;
BEGIN
  UPDATE cleaner_states SET transfer_at = now();
  _transfer := pg_temp.begin_transfer();
  PERFORM finish_offload('a', _transfer.log_id, 0, _transfer.began_at, o.token, _transfer.base_offset, false) FROM owner_object o;
  RETURN pg_temp.tiers('t');
END
$$;
SELECT is(pg_temp.fail_offload(), '0 2 4 8', 'an_object_that_cannot_be_read_is_kept');
SELECT is((SELECT min(pg_temp.fail_offload()) FROM generate_series(1, 7)), '0 2 2 8', 'and_is_replaced_if_that_lasts');
SELECT upload_again(log_id, 0, 1) FROM partition_states \g /dev/null
SELECT is(pg_temp.tiers('t'), '0 2 2 8', 'an_offloaded_object_is_never_given_up');
SELECT drop_topic('t'), pg_temp.run_steps('remove_old_logs()') \g /dev/null

-- Backoff.
SELECT pg_temp.make_tiered('refused', 2, '{}'), pg_temp.retain() \g /dev/null
SELECT count(pg_temp.fail_upload(pg_temp.begin_transfer())) FROM generate_series(1, 6) \g /dev/null
UPDATE cleaner_states SET (transfer_at, transfer_until) = (now() + interval '1 minute', now() + interval '1 minute');
SELECT pg_temp.make_tiered('healthy', 2, '{}'), pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('refused') || ', ' || pg_temp.tiers('healthy'), '0 0 - 4, 0 0 2 4', 'only_the_failing_partition_backs_off');
UPDATE cleaner_states SET transfer_at = now() WHERE transfer_failures > 0;
SELECT is_empty($$SELECT FROM begin_transfer('b1', 'a', 60000, false, '{}')$$, 'a_broker_can_decline_retries');
SELECT is_empty($$SELECT FROM topic_definition('refused') t, begin_transfer('b1', 'a', 60000, true, ARRAY[t.log_id])$$, 'or_a_topic');
SELECT is(pg_temp.tier(), 1, 'and_take_them_later');
SELECT is((SELECT max(transfer_failures) FROM cleaner_states), 0, 'a_success_ends_the_backoff');

-- Segments that share an object.
SELECT pg_temp.make_tiered('backlog', 10, '{"local.retention.bytes": 300}'), pg_temp.tier(_merges => true) \g /dev/null
SELECT is(pg_temp.states('backlog'), '0-14:stored 14-16:stored 16-18:stored', 'the_segments_beyond_the_local_limit_share_an_object');
SELECT is(pg_temp.tiers('backlog'), '0 14 18 20', 'which_is_offloaded_as_they_would_have_been');
SELECT is((SELECT max(offloaded_bytes) FROM partition_states), 700::bigint, 'and_has_their_size');
SELECT pg_temp.make_tiered('bytes', 8, '{"retention.bytes": 3000}'), pg_temp.tier(_merges => true) \g /dev/null
SELECT is(pg_temp.states('bytes'), '0-6:stored 6-12:stored 12-14:stored', 'an_object_has_at_most_a_tenth_of_retention_bytes');
SELECT is(pg_temp.segments('bytes'), '0-6:300 6-12:300 12-14:100 14+100', 'and_its_segments_become_one');
SELECT pg_temp.make_tiered('time', 5, '{"retention.ms": 36000000}'), pg_temp.age('time', '2 hours', 0, 4) \g /dev/null
SELECT pg_temp.tier(_merges => true) \g /dev/null
SELECT is(pg_temp.states('time'), '0-4:stored 4-8:stored', 'and_of_retention_ms');
SELECT pg_temp.make_tiered('lag', 6, '{"remote.copy.lag.ms": 3600000, "remote.copy.lag.bytes": 300}') \g /dev/null
SELECT pg_temp.tier(_merges => true) \g /dev/null
SELECT is(pg_temp.states('lag'), '0-6:stored', 'it_ends_before_a_segment_that_is_not_due');
SELECT pg_temp.make_tiered('read', 5, '{"local.retention.bytes": 0}'), commit_offset('slow', 'read', 0, 5) \g /dev/null
SELECT pg_temp.tier(_merges => true) \g /dev/null
SELECT is(pg_temp.states('read'), '0-4:stored 4-10:stored', 'or_that_a_reader_in_sql_keeps_local');
SELECT count(drop_topic(name)) FROM topic_definitions \g /dev/null
SELECT pg_temp.run_steps('remove_old_logs()') \g /dev/null

-- A quiet topic: each record is offloaded before the next one arrives, if it may be.
CREATE FUNCTION pg_temp.trickle(_count int) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  _uploads bigint := 0;
BEGIN
  FOR _n IN 1 .. _count LOOP
    PERFORM pg_temp.append('quiet', ARRAY[repeat('r', 128)]);
    _uploads := _uploads + pg_temp.tier(_merges => true);
  END LOOP;
  RETURN _uploads;
END
$$;
SELECT pg_temp.make_tiered('quiet', 0, '{"local.retention.bytes": 0}') \g /dev/null
SELECT is(pg_temp.trickle(54), 54::bigint, 'a_partition_may_make_some_small_objects');
SELECT is(pg_temp.trickle(32), 4::bigint, 'and_then_one_for_each_kibibyte');
SELECT cmp_ok((SELECT max(pg_column_size(o.*)) + 2 * max(length(o.key)) + 3 * 60 FROM remote_objects o), '<', 1024,
              'which_is_more_than_a_row_and_its_index_entries');
SELECT is((SELECT seconds FROM upload_lags()), 0::float8, 'the_waiting_records_are_not_late');

-- Lookups by time.
CREATE FUNCTION pg_temp.rows_read(_query text) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  _count  CONSTANT text := $q$SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_user_tables WHERE relname = 'remote_objects'$q$;
  _before bigint;
  _after  bigint;
BEGIN
  EXECUTE _count INTO _before;
  EXECUTE _query;
  EXECUTE _count INTO _after;
  RETURN _after - _before;
END
$$;
SELECT cmp_ok(pg_temp.rows_read(format('SELECT count(*) FROM topic_definition(''quiet'') t, %s', c.call)), '<', 10::bigint, c.call)
  FROM (VALUES
    ($$offset_at('quiet', 0, (SELECT max(appended_at) FROM pgcursus.raw_records) - interval '1 ms')$$),
    ($$remote_offset_appended_at(t.log_id, 0, 0, 80, clock_timestamp())$$),
    ($$records('quiet', timestamp_since => clock_timestamp() + interval '1 s')$$),
    ($$find_offsets(ARRAY[t.log_id], '{0}', '{-3}')$$),
    ($$find_offsets(ARRAY[t.log_id], '{0}', ARRAY[unix_ms(clock_timestamp())])$$)
  ) AS c (call);

-- Timestamps in any order, compared with a search of all blocks.
SELECT pg_temp.make_tiered('unordered', 8, '{"local.retention.bytes": 0}') \g /dev/null
UPDATE record_batches b SET max_timestamp = ('{30,90,10,50,70,20,70,40}'::bigint[])[b.base_offset / 2 + 1]
  FROM topic_definitions t WHERE t.log_id = b.log_id AND t.name = 'unordered';
SELECT pg_temp.tier() \g /dev/null
CREATE FUNCTION pg_temp.found() RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(coalesce((SELECT max(b.base_offset)::text FROM remote_blocks_at_timestamp(t.log_id, 0, m.ms, m.ms IS NULL) b), '-'),
                    ' ' ORDER BY m.n)
    FROM topic_definition('unordered') t, unnest('{0,30,31,60,80,91,NULL}'::int[]) WITH ORDINALITY AS m (ms, n)
$$;
SELECT is(pg_temp.found(), '0 0 2 2 2 - 2', 'a_lookup_finds_the_first_match_and_the_greatest_timestamp');
SELECT trim_partition(log_id, 0, 4) FROM topic_definition('unordered') \g /dev/null
SELECT is(pg_temp.found(), '4 6 6 8 - - 8', 'also_after_the_greatest_was_deleted');

SELECT * FROM finish();
ROLLBACK;
