-- take() and acknowledgements: delivery, delivery counts and cleanup.
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT pg_temp.create_topic(t, 1) FROM unnest('{t,other,u}'::text[]) t \g /dev/null
SELECT log_id AS log FROM topic_definition('t') \gset
SELECT pg_temp.append('t', ARRAY[p]) FROM unnest('{a,b,c}'::text[]) p \g /dev/null
SELECT pg_temp.append('t', '{d,e,f,g,h}') \g /dev/null
CREATE TEMP TABLE had (label text, "offset" bigint, delivery int, receipt text);

-- Acquires records and returns them as offset:payload:delivery. The receipts are saved under the label.
CREATE FUNCTION pg_temp.got(_label text, _most int, _group text DEFAULT 'g', _topic text DEFAULT 't', _lease interval DEFAULT '1 h',
                            _bytes bigint DEFAULT 1000000)
RETURNS text LANGUAGE sql AS $$
  WITH taken AS MATERIALIZED (SELECT * FROM pgcursus.take(_group, _topic, _most, _lease, _bytes)),
       kept AS (INSERT INTO had SELECT _label, t."offset", t.delivery, t.receipt FROM taken t)
  SELECT string_agg(t."offset" || ':' || convert_from(t.payload, 'UTF8') || ':' || t.delivery, ' ' ORDER BY t."offset") FROM taken t
$$;
CREATE FUNCTION pg_temp.receipts(_label text, VARIADIC _offsets bigint[]) RETURNS text[] LANGUAGE sql AS
  'SELECT array_agg(h.receipt) FROM had h WHERE h.label = _label AND h."offset" = ANY (_offsets)';
-- Simulates the expiry of leases.
CREATE FUNCTION pg_temp.expire() RETURNS void LANGUAGE sql AS $$
  UPDATE pgcursus_internal.queue_deliveries SET leased_until = now() - interval '1 s' WHERE leased_until IS NOT NULL;
  UPDATE pgcursus_internal.queue_positions SET next_expiry = now() - interval '1 s';
$$;
CREATE FUNCTION pg_temp.left_over() RETURNS text LANGUAGE sql AS
  $$SELECT string_agg(format('%s*%s', d.offsets, d.delivery_count), ' ' ORDER BY d.first_offset) FROM pgcursus_internal.queue_deliveries d$$;

SELECT is(pg_temp.got('ann', 2), '0:a:1 1:b:1', 'the_earliest_records_are_delivered_first');
SELECT is(pg_temp.got('bob', 3), '2:c:1 3:d:1 4:e:1', 'no_other_worker_gets_them');
SELECT is((SELECT ("group", selector, topics)::text FROM groups), '(g,queue,{t})', 'the_group_is_a_share_group');
SELECT is((SELECT (committed, lag)::text FROM group_lag), '(0,8)', 'nothing_is_acknowledged_yet');
SELECT is((SELECT (waiting, taken, next_lease_expiry > now())::text FROM queues), '(3,5,t)', 'the_queues_view_shows_acquired_records');
SELECT lives_ok($$SELECT acknowledge(VARIADIC pg_temp.receipts('ann', 0, 1))$$, 'done');
SELECT is((SELECT (committed, lag)::text FROM group_lag), '(2,6)', 'acknowledged_records_are_counted');
SELECT is(ARRAY[(fetch_offset('g', 't', 0)).next_offset, c.next_offset], '{2,2}', 'also_over_the_network')
  FROM committed_offsets('{g}', ARRAY[:log], '{0}') c;
SELECT throws_ok($$SELECT acknowledge(VARIADIC pg_temp.receipts('ann', 0))$$, '55000', 'the lease on the record is no longer held',
                 'a_record_cannot_be_acknowledged_twice');

-- Individual acknowledgements of each type.
SELECT acknowledge(VARIADIC pg_temp.receipts('bob', 3)) \g /dev/null
SELECT is(pg_temp.left_over(), '{[2,3)}*1 {[4,5)}*1', 'unacknowledged_records_remain');
SELECT retry((pg_temp.receipts('bob', 2))[1], '0') \g /dev/null
SELECT is(pg_temp.got('eve', 3), '2:c:2 5:f:1 6:g:1', 'returned_records_are_delivered_first');
SELECT throws_ok($$SELECT acknowledge(VARIADIC pg_temp.receipts('bob', 2, 4))$$, '55000', NULL, 'the_first_worker_no_longer_holds_it');
SELECT is(pg_temp.left_over(), '{[2,3)}*2 {[4,5)}*1 {[5,6)}*1 {[6,7)}*1', 'one_invalid_receipt_fails_the_whole_call');

-- Leases
SELECT pg_temp.expire() \g /dev/null
SELECT is((SELECT (waiting, taken, next_lease_expiry)::text FROM queues), '(5,0,)', 'records_with_an_expired_lease_are_waiting');
SELECT lives_ok($$SELECT acknowledge(VARIADIC pg_temp.receipts('bob', 4))$$, 'a_late_acknowledgement_succeeds_before_redelivery');
SELECT extend('1 h', VARIADIC pg_temp.receipts('eve', 6)) \g /dev/null
SELECT is(pg_temp.got('ann', 1), '2:c:3', 'records_with_an_expired_lease_are_redelivered');
SELECT is(pg_temp.got('ann', 9), '5:f:2 7:h:1', 'records_with_an_extended_lease_are_not_redelivered');
SELECT extend('1 ms', VARIADIC pg_temp.receipts('eve', 6)), advance_clock('10 ms') \g /dev/null
SELECT is(pg_temp.got('ann', 9), NULL, 'extend_never_shortens_a_lease');
SELECT throws_ok($$SELECT extend('1 h', VARIADIC pg_temp.receipts('eve', 5))$$, '55000', NULL, 'too_late_to_extend');
SELECT is(pg_temp.got('ann', 9), NULL, 'nothing_is_left');

-- Dead letters
SELECT pg_temp.expire(), pg_temp.got('x', 1), pg_temp.expire(), pg_temp.got('x', 1), pg_temp.expire() \g /dev/null
SELECT is(pg_temp.got('x', 1), '5:f:3', 'the_delivery_limit_is_five');
SELECT reject(VARIADIC pg_temp.receipts('eve', 6)) \g /dev/null
SELECT is((SELECT string_agg(convert_from(s.payload, 'UTF8') || (headers_of(s.headers) ->> '__dlq.errors.delivery.count'), ' ' ORDER BY s.id)
             FROM outbox_records s JOIN topic_definitions t USING (log_id) WHERE t.name = 't.dlq'),
          'c5 g1', 'exhausted_and_rejected_records_are_dead_lettered');
SELECT is((SELECT (partition_count, retention_hours)::text FROM topic_definition('t.dlq')), '(1,0)', 'to_an_automatically_created_topic');
SELECT create_topic('closed', 1, '{"auth_policy": "acl", "read_acl": ["ann"], "write_acl": ["bob"]}'::jsonb),
       add_acl_entries('{topic}', '{closed}', '{literal}', '{User:eve}', '{*}', '{read}', '{deny}') \g /dev/null
SELECT dead_letter_topic(t.log_id, '.dlq') FROM topic_definition('closed') t \g /dev/null
SELECT is((SELECT (t.auth_policy, t.read_acl, t.write_acl, a.principal, a.permission)::text
             FROM topic_definitions t JOIN acl_entries a ON a.resource_name = t.name WHERE t.name = 'closed.dlq'),
          '(acl,{ann},{bob},User:eve,deny)', 'the_dead_letter_topic_inherits_policy_and_acl_entries');
DELETE FROM acl_entries;
SELECT pg_temp.create_topic(rpad('', 248, 'l') || n, 1) FROM generate_series(1, 2) n \g /dev/null
SELECT is(count(DISTINCT dead_letter_topic(t.log_id, '.dlq')), 2::bigint, 'no_two_topics_share_one')
  FROM topic_definitions t WHERE t.name ~ '^l*[12]$';
SELECT pg_temp.expire() \g /dev/null
SELECT acknowledge(VARIADIC array_agg(t.receipt)) FROM take('g', 't', 9) t \g /dev/null
SELECT acknowledge(VARIADIC array_agg(t.receipt)) FROM take('g', 't', 9) t \g /dev/null
SELECT is(pg_temp.left_over(), NULL, 'a_queue_that_is_done_has_no_rows');
SELECT is((SELECT lag FROM group_lag WHERE topic = 't'), 0::bigint, 'a_queue_that_is_done_has_no_lag');

-- Invisible records: b and the marker c belong to an aborted transaction, f and g to an open one.
INSERT INTO transaction_states (transactional_id, producer_id, producer_epoch, state, deadline)
VALUES ('x', 'p', 1, 'aborted', 'infinity'), ('y', 'p', 1, 'open', 'infinity');
SELECT pg_temp.append('u', ARRAY[p]) FROM unnest('{a,b,c,d,e,f,g}'::text[]) p \g /dev/null
SELECT log_id AS other FROM topic_definition('u') \gset
INSERT INTO transaction_partitions (transaction_id, log_id, partition, first_offset, resolved)
SELECT s.transaction_id, :other, 0, CASE s.state WHEN 'open' THEN 5 ELSE 1 END, s.state <> 'open' FROM transaction_states s;
UPDATE record_batches b SET transaction_id = s.transaction_id, kind = (b.base_offset = 2)::int * 2
  FROM transaction_states s
 WHERE b.log_id = :other AND b.base_offset = ANY (CASE s.state WHEN 'open' THEN '{5,6}' ELSE '{1,2}' END::bigint[]);
SELECT is(pg_temp.got('ann', 9, 'h', 'u'), '0:a:1 3:d:1 4:e:1', 'aborted_records_are_left_out_and_open_ones_awaited');
-- Compaction has removed a and e meanwhile.
UPDATE record_batches SET record_count = 0, payloads = '{}' WHERE log_id = :other AND base_offset IN (0, 4);
SELECT pg_temp.expire() \g /dev/null
SELECT is(pg_temp.got('ann', 9, 'h', 'u'), '3:d:2', 'removed_records_are_dropped_from_the_queue');
SELECT is(pg_temp.left_over(), '{[3,4)}*2', 'the_lease_of_a_removed_record_is_dropped');
SELECT take('m', 'u'), reset_offset('m', 'u', NULL, '6', force => true) \g /dev/null
SELECT is(pg_temp.got('ann', 9, 'm', 'u'), NULL, 'also_by_a_queue_that_begins_in_the_middle_of_them');
UPDATE transaction_partitions SET resolved = true;
UPDATE transaction_states SET state = 'committed';
SELECT is(pg_temp.got('ann', 1, 'h', 'u'), '5:f:1', 'committed_records_follow');
SELECT is(pg_temp.got('ann', 9, 'm', 'u'), '6:g:1', 'each_share_group_gets_the_records');

-- Rows of several records, some of which were compacted away.
SELECT pg_temp.append('other', '{a,b,c,d,e,f}'), pg_temp.append('other', '{g,h}') \g /dev/null
UPDATE record_batches b SET (record_count, payloads, offset_deltas) = (4, b.payloads[1:4], '{0,2,3,5}')
 WHERE b.log_id = (SELECT log_id FROM topic_definition('other')) AND b.base_offset = 0;
SELECT is(pg_temp.got('ann', 3, 'h', 'other'), '0:a:1 2:b:1 3:c:1', 'offset_gaps_are_not_delivered');
SELECT is(pg_temp.got('ann', 9, 'h', 'other', _bytes => 0), '5:d:1', 'max_bytes_applies_but_the_first_record_is_always_returned');
SELECT is(pg_temp.got('ann', 9, 'h', 'other', _bytes => 1), '6:g:1', 'a_part_of_a_row_is_possible');

-- More records than one call dead-letters. The caller still receives a record.
SELECT pg_temp.append('other', array_agg(n::text)) FROM generate_series(1, 1500) n \g /dev/null
SELECT take('many', 'other', 9999), pg_temp.expire() \g /dev/null
UPDATE queue_deliveries SET (delivery_count, is_rejected) = (5, true) WHERE upper(offsets) > 1000;
SELECT pg_temp.append('other', '{new}') \g /dev/null
SELECT is(pg_temp.got('ann', 1, 'many', 'other'), '1508:new:1', 'dead_lettered_records_do_not_block_delivery');
SELECT is((SELECT count(*) FROM outbox_records JOIN topic_definitions t USING (log_id) WHERE t.name = 'other.dlq'), 1000::bigint,
          'dead_letters_are_copied_in_steps');
SELECT pg_temp.got('ann', 1, 'many', 'other') \g /dev/null
SELECT is((SELECT count(DISTINCT payload) FROM outbox_records JOIN topic_definitions t USING (log_id) WHERE t.name = 'other.dlq'),
          1506::bigint, 'all_dead_letters_are_copied');
SELECT remove_group('many', _stops_workers => true) \g /dev/null

-- Group types
SELECT consume('c', 't', 1) \g /dev/null
SELECT throws_ok(r.statement, r.state::char(5), NULL, r.name)
  FROM (VALUES ($$SELECT take('c', 't')$$, '22023', 'a_consumer_group_is_not_a_share_group'),
               ($$SELECT consume('g', 't')$$, '55000', 'nor_the_other_way_round'),
               ($$SELECT commit_offset('g', 't', 0, 1)$$, '55000', 'a_queue_has_no_offset_to_commit'),
               ($$SELECT register_group('g', 'topic', 't')$$, 'PC001', 'a_queue_cannot_be_registered'),
               ($$SELECT join_group('g', 'm', 't', 1000)$$, 'PC001', 'or_joined_like_other_groups'),
               ($$SELECT take('g', 'nope')$$, '42704', 'an_unknown_topic_is_rejected'),
               ($$SELECT take('a b', 't')$$, '22023', 'a_blank_in_the_name_is_rejected'),
               ($$SELECT take('g', 't', 0)$$, '22023', 'a_limit_of_zero_records_is_rejected'),
               ($$SELECT take('g', 't', 1, '0')$$, '22023', 'an_invalid_lease_is_rejected'),
               ($$SELECT acknowledge('1-2-3')$$, '22023', 'an_invalid_receipt_is_rejected'),
               ($$SELECT acknowledge('1-1-0-9223372036854775807-a')$$, '22023', 'nor_has_one_such_numbers')) AS r (statement, state, name);
SELECT is((classic_group_join_member('g', '', 'm', NULL, 'c', 'h', 1000, 1000, 'kafka', 'consumer', '{range}', '{""}', NULL, false, false, 0)).status,
          'inconsistent', 'classic_members_cannot_join_a_share_group');
SELECT is((commit_group_offsets('g', NULL, NULL, true, ARRAY[:log], '{0}', '{1}', NULL, NULL)).error_code, 'group_not_found',
          'classic_members_cannot_commit_for_a_share_group');

-- Offset reset and topic deletion
SELECT is((SELECT (committed, next_offset)::text FROM reset_offset('g', 't', NULL, '6')), '(8,6)', 'an_administrator_resets_a_queues_offset');
SELECT is(pg_temp.got('ann', 9), '6:g:1 7:h:1', 'the_share_group_continues_there');
SELECT truncate_topic('u', 1) \g /dev/null
SELECT is((SELECT topics FROM groups WHERE "group" = 'h'), '{other,u}', 'a_queue_continues_after_its_topic_is_truncated');
SELECT throws_ok($$SELECT acknowledge(VARIADIC pg_temp.receipts('ann', 5))$$, '55000', NULL, 'receipts_of_the_old_log_are_invalid');
SELECT delete_topic('t', false) \g /dev/null
SELECT throws_ok($$SELECT acknowledge(VARIADIC pg_temp.receipts('ann', 5))$$, '55000', NULL, 'receipts_of_a_deleted_log_are_invalid');
SELECT is((SELECT count(*) FROM groups WHERE "group" = 'g'), 0::bigint, 'a_share_group_is_removed_with_its_last_topic');
SELECT remove_group('h', _stops_workers => true), remove_group('m', _stops_workers => true) \g /dev/null
SELECT pg_temp.run_steps('remove_old_logs()') \g /dev/null
SELECT is((SELECT count(*) FROM queue_positions) + (SELECT count(*) FROM queue_deliveries), 0::bigint, 'nothing_is_left_behind');
SELECT * FROM finish();
ROLLBACK;
