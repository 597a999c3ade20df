-- Key-value buckets: revisions, history, the SQL API and housekeeping.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();

CREATE FUNCTION pg_temp.change(_bucket text, _keys text[], _values text[], _operations int[] DEFAULT NULL) RETURNS text
LANGUAGE sql AS $$
  SELECT concat_ws(' ', c.status, c.first_revision)
    FROM change_bucket(_bucket, (SELECT array_agg(convert_to(k, 'UTF8') ORDER BY n) FROM unnest(_keys) WITH ORDINALITY u(k, n)),
                       (SELECT array_agg(convert_to(v, 'UTF8') ORDER BY n) FROM unnest(_values) WITH ORDINALITY u(v, n)),
                       coalesce(_operations, array_fill(0, ARRAY[cardinality(_keys)])), 0) c
$$;
CREATE FUNCTION pg_temp.history(_bucket text, _key text) RETURNS text
LANGUAGE sql AS $$
  SELECT string_agg(concat(h.revision, ':', h.operation, ' ' || text_of(h.value)), ', ' ORDER BY h.revision)
    FROM kv_history(_bucket, _key) h
$$;
-- All stored entries, as 'revision operation key'.
CREATE FUNCTION pg_temp.stored(_bucket text) RETURNS text
LANGUAGE sql AS $$
  SELECT string_agg(concat_ws(' ', e.revision, e.operation, text_of(e.key)), ', ' ORDER BY e.revision)
    FROM kv_entries e JOIN kv_buckets b USING (bucket_id) WHERE b.name = _bucket
$$;
CREATE FUNCTION pg_temp.grow_older(_bucket text, _age interval) RETURNS void
LANGUAGE sql AS $$
  UPDATE kv_cleaner_states SET expires_at = expires_at - _age WHERE bucket_id = (SELECT b.bucket_id FROM kv_buckets b WHERE b.name = _bucket);
  UPDATE kv_entries SET created_at = created_at - _age WHERE bucket_id = (SELECT b.bucket_id FROM kv_buckets b WHERE b.name = _bucket)
$$;

SELECT create_bucket('b', 2, 5) \g /dev/null
SELECT is(pg_temp.error_of($$SELECT create_bucket('b')$$), '{"code": "bucket_exists", "bucket": "b"}', 'a_name_is_used_once');
SELECT lives_ok($$SELECT create_bucket('b', if_not_exists => true)$$, 'if_not_exists_accepts_an_existing_bucket');
SELECT is(pg_temp.error_of('SELECT create_bucket($$c$$, 0)') ->> 'code', 'bucket_rejected', 'a_key_keeps_one_entry_at_least');
SELECT is(pg_temp.change('c', '{k}', '{v}'), 'no_bucket', 'the_bucket_must_exist');
SELECT is(pg_temp.change('b', '{k,l,k,m}', '{1,2,3,toolong}'), 'applied 1', 'changes_get_revisions_in_order');
SELECT is(pg_temp.history('b', 'k'), '1:put 1, 3:put 3', 'a_key_may_change_twice_in_a_call');
SELECT is(kv_put('b', 'k', '5'), 4::bigint, 'an_oversized_value_uses_no_revision');
SELECT is(pg_temp.history('b', 'k'), '3:put 3, 4:put 5', 'history_length_is_limited');
SELECT is((SELECT h.pid FROM partition_holders h WHERE h.topic = '_kv_b'), pg_backend_pid(), 'a_put_locks_the_bucket');
SELECT is(kv_delete('b', 'k'), 5::bigint, 'a_delete_has_a_revision');
SELECT is(pg_temp.history('b', 'k'), '4:put 5, 5:delete', 'a_delete_appears_in_the_history');
SELECT is(kv_get('b', 'k'), NULL, 'a_deleted_key_has_no_value');
SELECT is(kv_put('b', 'k', '6', 5), NULL, 'a_deleted_key_has_no_revision_to_expect');
SELECT is(ARRAY[kv_put('b', 'k', '6', 0), kv_put('b', 'k', 7, 0), kv_put('b', 'k', 7, 6)], '{6,NULL,7}', 'a_conditional_put_changes_only_the_expected_revision');
SELECT kv_purge('b', 'k') \g /dev/null
SELECT is(pg_temp.history('b', 'k'), NULL, 'a_purge_removes_the_history');
SELECT throws_ok($$SELECT kv_put('b', 'k', 'toolong')$$, '22023', NULL, 'value_size_is_limited');
SELECT throws_ok($$SELECT kv_put('b', '', '')$$, '22023', NULL, 'a_key_is_not_empty');
SELECT throws_ok($$SELECT kv_get('c', 'k')$$, '42704', 'bucket "c" does not exist', 'an_unknown_bucket_is_named');

SELECT create_bucket('view') \g /dev/null
SELECT kv_put('view', repeat('long', 5000), '{"a": 1}'::jsonb), kv_put('view', repeat('long', 4999), 7), kv_put('view', 'a', E'\\xff'::bytea),
       kv_put('view', 'b', ''), kv_delete('view', 'b') \g /dev/null
SELECT is(string_agg(concat_ws(' ', length(k.key), k.revision, k.value_json, k.value_text), ', ' ORDER BY k.key COLLATE "C"),
          '1 3, 19996 2 7 7, 20000 1 {"a": 1} {"a": 1}', 'keys_are_of_any_length_and_values_of_any_type')
  FROM kv k WHERE k.bucket = 'view';
SELECT is((SELECT string_agg(length(k)::text, ' ') FROM list_keys('view', 20000) k), '1 19996', 'list_length_is_limited');
SELECT is((SELECT string_agg(concat_ws(' ', c.revision, c.operation, length(c.key)), ', ') FROM changes_of_bucket(
             (SELECT b.bucket_id FROM kv_buckets b WHERE b.name = 'view'), 2, NULL, 1000) c),
          '3 0 1, 4 0 1, 5 1 1, 5', 'changes_are_ordered_and_report_their_last_revision');
SELECT is((SELECT c.revision FROM changes_of_bucket((SELECT b.bucket_id FROM kv_buckets b WHERE b.name = 'view'), 99, NULL, 1000) c),
          5::bigint, 'a_watcher_ahead_of_the_bucket_is_rewound');
SELECT is((SELECT string_agg(concat_ws(' ', c.revision, c.operation, c.key, c.value), ', ') FROM kv_changes('view', 2, 2) c),
          '3 put a \xff, 4 put b \x', 'sql_returns_changes_from_a_revision');
SELECT is((SELECT string_agg(concat_ws(' ', c.operation, c.key, c.value), ', ') FROM kv_changes('view', 4) c), 'delete b',
          'a_delete_is_a_change');
SELECT is((SELECT string_agg(concat_ws(' ', f.has_bucket, f.revision, f.byte_count, text_of(f.value)), ', ')
             FROM find_entries('{view,none,view}', ARRAY['b', 'a', convert_to(repeat('long', 5000), 'UTF8')], 3) f),
          't, f, t 1 8', 'a_long_value_is_found_and_not_shown');

SELECT kv_listen('view') \g /dev/null
SELECT is((SELECT array_agg(w.done) FROM wake_listeners() w), '{1}', 'a_listener_is_notified_once');
SELECT is((SELECT array_agg(w.done) FROM wake_listeners() w), '{0}', 'a_listener_is_not_notified_again');
SELECT kv_put('view', 'c', '') \g /dev/null
SELECT is((SELECT array_agg(w.done) FROM wake_listeners() w), '{1}', 'a_change_notifies_the_listener_again');

-- ACLs treat a bucket as a topic.
CREATE ROLE kv_user IN ROLE pgcursus_reader, pgcursus_writer;
SELECT add_acl_entries('{topic}', '{_kv_b}', '{literal}', '{User:role:kv_user}', '{*}', '{read}', '{allow}') \g /dev/null
SELECT add_acl_entries('{topic}', '{_kv_view}', '{literal}', '{User:alice}', '{*}', '{all}', '{allow}') \g /dev/null
SET ROLE kv_user;
SELECT public.is(pgcursus.kv_get('b', 'l'), '2'::bytea, 'an_authorized_role_may_read');
SELECT public.throws_ok($$SELECT pgcursus.kv_put('b', 'l', '')$$, '42501', NULL, 'a_reader_may_only_read');
SELECT public.is((SELECT count(*) FROM pgcursus.kv WHERE bucket = 'view'), 0::bigint, 'others_do_not_see_it');
SELECT public.throws_ok($$SELECT pgcursus.kv_changes('view')$$, '42501', NULL, 'other_roles_do_not_see_the_changes');
SELECT public.throws_ok($$SELECT pgcursus.create_bucket('c')$$, '42501', NULL, 'only_administrators_create_buckets');
RESET ROLE;

-- Housekeeping.
SELECT create_bucket('trim', 2) \g /dev/null
SELECT pg_temp.change('trim', '{a,a,a,b,c,c}', '{1,2,3,1,1,1}') \g /dev/null
SELECT kv_purge('trim', 'b') \g /dev/null
SELECT count(*) FROM trim_buckets() \g /dev/null
SELECT is(pg_temp.stored('trim'), '1 0 a, 2 0 a, 3 0 a, 4 0 b, 5 0 c, 6 0 c, 7 2 b', 'watchers_see_all_changes_for_a_minute');
SELECT pg_temp.grow_older('trim', '2 minutes') \g /dev/null
SELECT is((SELECT (t.done, t.more)::text FROM trim_buckets() t), '(2,t)', 'superseded_entries_are_removed');
SELECT kv_put('trim', 'c', '2') \g /dev/null
SELECT pg_temp.grow_older('trim', '2 minutes') \g /dev/null
SELECT is((SELECT (t.done, t.more)::text FROM trim_buckets() t), '(2,t)', 'purged_entries_are_removed');
SELECT is(pg_temp.stored('trim'), '2 0 a, 3 0 a, 6 0 c, 8 0 c', 'the_rest_stays');
SELECT is((SELECT (t.done, t.more)::text FROM trim_buckets() t), '(0,f)', 'a_cleaned_bucket_leaves_nothing_to_do');
SELECT drop_bucket('trim') \g /dev/null
SELECT is((SELECT (t.done, t.more)::text FROM trim_buckets() t), '(4,t)', 'a_deleted_bucket_is_removed_in_steps');
SELECT count(*) FROM trim_buckets() \g /dev/null
SELECT is((SELECT count(*) FROM kv_cleaner_states), 2::bigint, 'a_deleted_bucket_leaves_nothing');

SELECT create_bucket('short', 3, ttl => '1 hour') \g /dev/null
SELECT pg_temp.change('short', '{a,b}', '{1,1}') \g /dev/null
SELECT pg_temp.grow_older('short', '61 minutes') \g /dev/null
SELECT kv_put('short', 'b', '2') \g /dev/null
SELECT is((SELECT string_agg(text_of(k), ' ') FROM list_keys('short', 100) k), 'b', 'an_old_entry_is_missing_at_once');
SELECT is(kv_get('short', 'a'), NULL, 'an_expired_entry_is_missing_when_requested');
SELECT is((SELECT e.done FROM expire_buckets() e), 1::bigint, 'only_the_newest_of_a_key_is_deleted');
SELECT is(pg_temp.history('short', 'a'), '1:put 1, 4:delete', 'a_delete_follows');
SELECT is((SELECT (e.done, e.more)::text FROM expire_buckets() e), '(0,f)', 'once');
SELECT kv_put('short', 'c', '1') \g /dev/null
SELECT pg_temp.grow_older('short', '61 minutes') \g /dev/null
SELECT kv_put('short', 'c', '2') \g /dev/null
SELECT is((SELECT e.done FROM expire_buckets() e), 3::bigint, 'a_deleted_key_is_forgotten_after_the_same_time');
SELECT is(pg_temp.stored('short'), '2 0 b, 3 0 b, 5 0 c, 6 0 c, 7 1 b', 'the_history_of_a_deleted_key_is_removed');

-- Progress recorded by an earlier step does not affect a later one.
SELECT create_bucket('again', 5, ttl => '1 hour') \g /dev/null
SELECT pg_temp.change('again', array_agg('k' || i), array_agg(text ''), array_agg(o))
  FROM generate_series(1, 501) i, unnest(ARRAY[1, 0, 1]) o \g /dev/null
SELECT kv_put('again', 'last', '') \g /dev/null
SELECT pg_temp.grow_older('again', '61 minutes') \g /dev/null
DO 'BEGIN FOR i IN 1 .. 10 LOOP PERFORM expire_buckets(); END LOOP; END';
SELECT is(pg_temp.stored('again'), '1504 0 last, 1505 1 last', 'keys_that_had_a_value_between_are_forgotten_too');
SELECT is((SELECT (e.done, e.more)::text FROM expire_buckets() e), '(0,f)', 'a_second_cleanup_leaves_nothing_to_do');
SELECT is((SELECT count(*) FROM kv_cleaner_states u WHERE u.expires_at <= now()),
          0::bigint, 'no_check_is_scheduled_before_the_next_expiry');
SELECT create_bucket('history', 5), pg_temp.change('history', '{k,k,l}', '{1,"",1}', '{0,1,0}') \g /dev/null
SELECT pg_temp.grow_older('history', '1 year') \g /dev/null
SELECT count(*) FROM expire_buckets() \g /dev/null
SELECT is(pg_temp.history('history', 'k'), '1:put 1, 2:delete', 'without_a_time_to_live_a_history_stays');

-- A TTL of more than a century is unlimited, and the value size is capped at the frame size.
SELECT create_bucket('eternal', max_value_bytes => 2000000000, ttl => '10000 years'), kv_put('eternal', 'k', 'v') \g /dev/null
SELECT is(text_of(kv_get('eternal', 'k')), 'v', 'no_time_is_too_long');
SELECT is((SELECT b.max_value_bytes FROM kv_buckets b WHERE b.name = 'eternal'), 104791600, 'every_protocol_can_carry_a_value');
SELECT throws_ok($$SELECT create_bucket('mixed', ttl => '10000 years -3599999 days')$$, 'PC001', NULL,
                 'a_ttl_that_readers_cannot_subtract_is_rejected');

SELECT is_empty($$SELECT FROM kv_changes('eternal', 1)$$, 'no_change_follows_the_last_revision');
SELECT throws_ok($$SELECT FROM kv_changes('eternal', 2)$$, '22023', 'revision 2 is beyond the last revision of bucket "eternal" (1)',
                 'a_revision_of_an_earlier_bucket_is_rejected');

SELECT pg_temp.run_steps('expire_buckets()'), create_bucket('brief', ttl => '1 ms'), advance_clock('2 ms') \g /dev/null
UPDATE kv_cleaner_states u SET expires_at = now() FROM kv_buckets b WHERE b.name = 'brief' AND u.bucket_id = b.bucket_id;
SELECT is((expire_buckets()).more, false, 'an_idle_bucket_leaves_no_more_work');
SELECT * FROM finish();
ROLLBACK;
