-- What compaction and retention keep of Kafka producers: their last batches, and the markers of their transactions.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
SELECT pg_temp.make(t, '{"cleanup.policy": "compact", "delete.retention.ms": 3600000, "min.cleanable.dirty.ratio": 0}')
  FROM unnest('{c,changelog}'::text[]) t \g /dev/null
SELECT pg_temp.make('d') \g /dev/null

CREATE FUNCTION pg_temp.send(_topic text, _sequence bigint, _key text DEFAULT 'k') RETURNS text LANGUAGE sql AS $$
  SELECT pg_temp.outcome(pg_temp.append(_topic, '{x,y}', 0, 'producer 1', 0, _sequence, _keys => ARRAY[_key, _key], _is_kafka_batch => true))
$$;
CREATE FUNCTION pg_temp.resend(_topic text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(replace(pg_temp.send(_topic, s), 'duplicate of ', ''), ', ') FROM generate_series(3, 11, 2) s
$$;
CREATE FUNCTION pg_temp.compact() RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.let_pass('1 minute'), pg_temp.compacted(0, 1000000, 1000)
$$;

-- Six batches, between which other records are appended. The last one survives compaction.
SELECT pg_temp.send(t, s, CASE s WHEN 11 THEN 'last' ELSE 'k' END), pg_temp.append(t, '{other}', _keys => '{k}')
  FROM unnest('{c,d}'::text[]) t, generate_series(1, 11, 2) s ORDER BY t, s \g /dev/null
SELECT pg_temp.compact() \g /dev/null
SELECT is(pg_temp.contents('c'), '16:y 17:other', 'compaction_has_removed_five_batches');
SELECT is(pg_temp.resend('c'), '4, 7, 10, 13, 16', 'retries_of_the_last_five_get_their_original_offsets');
SELECT trim_partition(log_id, 0, 16) FROM topic_definition('d') \g /dev/null
SELECT pg_temp.retained() \g /dev/null
SELECT is(pg_temp.resend('d'), '4, 7, 10, 13, 16', 'also_after_delete_records_has_cut_one');
SELECT is(pg_temp.send('d', 1), 'gap, expected 13 got 1', 'older_batches_are_forgotten');
SELECT is(pg_temp.send('d', 13), 'appended 18-19', 'the_producer_continues');

CREATE FUNCTION pg_temp.transact(_sequence bigint, _key text, _commit boolean) RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.append_in_transaction('tx', producer_number(pg_temp.producer('tx'), 0), 0, 'changelog', _sequence, '{v}',
                                       jsonb_build_object('keys', ARRAY[_key::bytea]));
  SELECT end_producer_transaction('tx', producer_number(pg_temp.producer('tx'), 0), 0, _commit, NULL, 200)
$$;
CREATE FUNCTION pg_temp.stored() RETURNS text LANGUAGE sql AS $$
  SELECT string_agg("offset" || CASE WHEN is_control THEN 'm' ELSE text_of(key) END, ' ' ORDER BY "offset")
    FROM raw_records WHERE topic = 'changelog'
$$;
SELECT init_producer_epoch('tx', NULL, NULL, 3600000, 100, 200) \g /dev/null
SELECT pg_temp.transact(1, 'a', true), pg_temp.transact(2, 'b', true), pg_temp.transact(3, 'a', true),
       pg_temp.transact(4, 'b', false), pg_temp.transact(5, 'c', false) \g /dev/null
SELECT pg_temp.compact() \g /dev/null
SELECT is(pg_temp.stored(), '1m 2b 3m 4a 5m 7m 9m', 'a_marker_outlives_the_records_of_its_transaction');
SELECT pg_temp.let_pass('3 hours'), pg_temp.compact() \g /dev/null
SELECT is(pg_temp.stored(), '2b 3m 4a 5m 9m', 'it_is_removed_after_delete_retention_ms_unless_it_is_the_last_row');
SELECT is((SELECT string_agg(text_of(key), ' ') FROM read('changelog', 0)), 'b a', 'the_remaining_transactions_are_read');
SELECT is((SELECT u.closed_bytes FROM cleaner_states u JOIN topic_definition('changelog') t USING (log_id)),
          (SELECT sum(b.byte_count) FROM record_batches b JOIN topic_definition('changelog') t USING (log_id)),
          'the_size_of_the_partition_follows');

-- A transactional id returns after it has expired, and its records and its state in the partition were deleted.
SELECT pg_temp.make('reuse', '{"cleanup.policy": "compact,delete", "retention.ms": 1000}') \g /dev/null
CREATE FUNCTION pg_temp.write(_epoch bigint, _sequence bigint, _payload bytea) RETURNS text LANGUAGE sql AS $$
  SELECT coalesce(pg_temp.outcome(a), a.status::text)
    FROM pg_temp.append_in_transaction('tx', producer_number(pg_temp.producer('tx'), 0), _epoch, 'reuse', _sequence,
                                       ARRAY[_payload]) a
$$;
CREATE FUNCTION pg_temp.saved_states() RETURNS bigint LANGUAGE sql AS $$
  SELECT count(*) FROM producer_states JOIN topic_definition('reuse') USING (log_id)
$$;
SELECT pg_temp.write(0, 1, 'old'), end_producer_transaction('tx', producer_number(pg_temp.producer('tx'), 0), 0, true, NULL, 200)
  \g /dev/null
SELECT pg_temp.let_pass('1 hour'), pg_temp.retained() \g /dev/null
SELECT pg_temp.run_steps('expire_producers(0)') \g /dev/null
SELECT is(pg_temp.saved_states(), 1::bigint, 'the_state_outlives_the_records_of_an_unexpired_id');
SELECT pg_temp.run_steps('expire_transactional_ids(0)'), pg_temp.run_steps('expire_producers(0)') \g /dev/null
SELECT is(pg_temp.saved_states(), 0::bigint, 'it_is_deleted_once_the_id_has_expired');
SAVEPOINT expired;
SELECT pg_temp.write(0, 2, 'idle') AS outcome \gset
ROLLBACK TO expired;
SELECT is(:'outcome'::text, 'appended 2-2', 'the_idle_producer_can_continue_without_that_state');
SELECT is((init_producer_epoch('tx', NULL, NULL, 3600000, 100, 200)).producer_epoch, 1::bigint, 'the_id_returns_with_a_new_epoch');
SELECT is(pg_temp.write(0, 2, 'zombie'), 'fenced', 'the_old_epoch_is_fenced_before_the_partition_has_seen_the_new_one');
SELECT is(pg_temp.write(1, 1, 'new'), 'appended 2-2', 'the_new_epoch_restarts_the_sequence');
SELECT is(pg_temp.write(1, 1, 'new'), 'duplicate of 2', 'its_retry_is_deduplicated');
SELECT end_producer_transaction('tx', producer_number(pg_temp.producer('tx'), 0), 1, true, NULL, 200) \g /dev/null
SELECT is(pg_temp.stable('reuse', 0), '4 of 4', 'its_commit_advances_the_last_stable_offset');

-- A client has chosen an id that looks like that of a transactional producer.
SELECT pg_temp.make('chosen') \g /dev/null
SELECT pg_temp.append('chosen', '{x}', 0, 'txn-0123456789abcdef', 0, 1) \g /dev/null
SELECT trim_partition(log_id, 0, 1) FROM topic_definition('chosen') \g /dev/null
SELECT pg_temp.retained() \g /dev/null
SELECT pg_temp.run_steps('expire_producers(0)') \g /dev/null
SELECT is((SELECT producer_id FROM producer_states JOIN topic_definition('chosen') USING (log_id)), 'txn-0123456789abcdef',
          'an_id_without_a_transactional_id_does_not_expire');
SELECT * FROM finish();
ROLLBACK;
