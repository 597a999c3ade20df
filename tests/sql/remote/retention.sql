-- Tiered storage: which segments are uploaded, offloaded and retired.
BEGIN;
\ir ../helpers.sql
\ir ../retention_helpers.sql
\ir ../transaction_helpers.sql
\ir ../tiering_helpers.sql
SELECT no_plan();
SELECT pg_temp.check_store(), pg_temp.check_store() \g /dev/null

CREATE FUNCTION pg_temp.trim(_topic text, _offset bigint) RETURNS bigint LANGUAGE sql AS $$
  SELECT (trim_partition(t.log_id, 0, _offset)).earliest_offset FROM topic_definition(_topic) t
$$;

SELECT pg_temp.make_tiered('size', 5, '{"local.retention.bytes": 200}') \g /dev/null
SELECT pg_temp.retain() \g /dev/null
SELECT is(pg_temp.tiers('size'), '0 0 - 10', 'nothing_is_offloaded_before_it_is_uploaded');
SELECT is(pg_temp.tier(), 4, 'closed_segments_are_uploaded');
SELECT is(pg_temp.tiers('size'), '0 6 8 10', 'local_retention_bytes_stay_local');
SELECT is(pg_temp.bounds('size'), '0-10', 'clients_see_the_start_of_both_tiers');
SELECT is((pg_temp.append('size', ARRAY[repeat('c', 100)])).earliest_offset, 0::bigint, 'so_do_producers');
SELECT is((SELECT (t.bytes, t.remote_bytes, t.records_upper_bound)::text FROM topics t WHERE t.topic = 'size'), '(300,28,11)',
          'the_view_has_both_sizes');

-- KAFKA-17062, KAFKA-20732: 600 bytes in all, of which 100 are in both tiers, and one failed upload.
SELECT pg_temp.retain(), pg_temp.finish_offload(pg_temp.begin_transfer()), pg_temp.fail_upload(pg_temp.begin_transfer()) \g /dev/null
SELECT pg_temp.alter('size', '{"retention.bytes": 501}'), pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('size'), '0 8 10 11', 'failed_uploads_and_records_in_both_tiers_do_not_count_twice');
SELECT is((SELECT array_agg(p.effects -> 0 ->> 'count')
             FROM unnest(ARRAY['{"retention.bytes": 400}', '{"remote.storage.enable": false, "remote.log.delete.on.disable": true}']::jsonb[]) s,
                  topic_change_effects('size', s, NULL, NULL) p), '{4,8}', 'a_preview_counts_the_offloaded_records');
SELECT pg_temp.alter('size', '{"retention.bytes": 400}'), pg_temp.tier() \g /dev/null
SELECT is(pg_temp.states('size'), '0-2:retired 2-4:retired 4-6:stored 6-8:stored 8-10:retired 8-10:stored',
          'retention_bytes_retires_the_oldest_objects');
SELECT is((SELECT (p.log_start_offset, p.remote_bytes, p.offloaded_bytes)::text FROM partition_states p), '(4,21,200)',
          'and_their_sizes_are_subtracted');

-- DeleteRecords.
SELECT is(pg_temp.trim('size', 5), 5::bigint, 'records_can_be_deleted_inside_an_object');
SELECT is((SELECT min(f.start_offset) FROM remote_files f), 5::bigint, 'whose_file_is_then_valid_from_there');
SELECT is(pg_temp.trim('size', 3), 5::bigint, 'the_log_start_offset_never_decreases');
SELECT is(pg_temp.trim('size', 9), 9::bigint, 'and_beyond_the_local_start');
SELECT is(pg_temp.tiers('size'), '9 9 10 11', 'which_moves_too');
SELECT pg_temp.fill('size', 3), pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('size'), '10 13 15 17', 'uploads_continue_after_the_object_that_was_cut');
SELECT pg_temp.fill('size', 2), pg_temp.trim('size', 18) \g /dev/null
SELECT is(pg_temp.tiers('size'), '18 18 - 21', 'deleting_beyond_the_uploaded_range_retires_all_objects');
SELECT is(pg_temp.tier(), 1, 'and_uploads_continue_at_the_new_start');
SELECT is(pg_temp.tiers('size'), '18 18 19 21', 'without_the_deleted_record');
SELECT drop_topic('size'), pg_temp.run_steps('remove_old_logs()') \g /dev/null
SELECT is((SELECT array_agg(DISTINCT state) FROM remote_objects), '{retired}', 'deleting_a_topic_retires_its_objects');

-- KAFKA-19952.
SELECT pg_temp.make_tiered('outage', 4, '{"local.retention.bytes": 100, "retention.bytes": 400}'), pg_temp.tier() \g /dev/null
SELECT pg_temp.fill('outage', 6), pg_temp.retain() \g /dev/null
SELECT is(pg_temp.tiers('outage'), '12 12 - 20', 'without_uploads_total_retention_still_frees_the_disk');
SELECT drop_topic('outage') \g /dev/null

-- KAFKA-15047, KAFKA-17360.
SELECT pg_temp.make_tiered('idle', 1, '{"local.retention.ms": 3600000, "retention.ms": 86400000}') \g /dev/null
SELECT pg_temp.make_tiered('inherits', 3, '{"local.retention.ms": -2, "retention.ms": 86400000}') \g /dev/null
SELECT pg_temp.tier(), pg_temp.let_pass('2 hours'), pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('idle'), '0 2 2 2', 'the_active_segment_of_an_idle_partition_is_offloaded');
SELECT is(pg_temp.tiers('inherits'), '0 0 4 6', 'without_local_limits_records_stay_in_both_tiers');
DELETE FROM record_batches b USING topic_definitions t WHERE t.log_id = b.log_id AND t.name = 'idle';
SELECT pg_temp.retain(), pg_temp.let_pass('1 day') \g /dev/null
UPDATE remote_objects SET segment_time = segment_time - interval '1 day';
SELECT pg_temp.retain() \g /dev/null
SELECT is(pg_temp.tiers('idle'), '2 2 - 2', 'objects_expire_in_a_partition_that_has_no_rows');
SELECT is(pg_temp.tiers('inherits'), '6 6 - 6', 'and_together_with_their_local_copies');

-- KAFKA-15168, KAFKA-16511.
SELECT pg_temp.make_tiered('race', 3, '{}'), pg_temp.retain(), register_broker('b1', 'h:1', NULL, 's3://b/p') \g /dev/null
SELECT (pg_temp.begin_transfer('b1')).key AS first \gset
SELECT is((pg_temp.begin_transfer('b2')).key, NULL, 'a_range_is_left_to_the_live_broker_that_uploads_it');
SELECT unregister_broker('b1'), pg_advisory_unlock_all() \g /dev/null
SELECT (pg_temp.begin_transfer('b2')).key AS second \gset
SELECT ok(pg_temp.finish_upload(:'second', 1), 'another_broker_takes_over_from_a_dead_one_and_may_end_the_object_early');
SELECT ok(NOT pg_temp.finish_upload(:'first'), 'the_later_of_two_uploads_is_rejected');
SELECT ok(pg_temp.finish_upload(:'second', 1), 'finishing_is_idempotent');
SELECT (pg_temp.begin_transfer()).key AS third \gset
SELECT throws_ok(format('SELECT pg_temp.finish_upload(%L, 3)', :'third'), 'XX000', NULL, 'an_object_cannot_exceed_its_range');
SELECT begin_log_epoch() \g /dev/null
SELECT ok(NOT pg_temp.finish_upload(:'third'), 'an_upload_from_before_a_failover_is_rejected');
SELECT is(pg_temp.states('race'), '0-4:retired 0-1:stored 1-2:retired', 'and_each_attempt_is_remembered');
SELECT ok(NOT finish_upload('a', 'lost', NULL, 1, '{}', NULL), 'an_upload_whose_row_was_lost_is_rejected');
SELECT is((SELECT state FROM remote_objects WHERE key = 'lost'), 'retired', 'and_its_object_is_deleted_later');
SELECT claim_remote_storage(), pg_temp.check_store(), pg_temp.check_store(), drop_topic('race') \g /dev/null

-- Deletion.
SELECT pg_temp.check_store(_delay_ms => 600000), pg_temp.check_store(_delay_ms => 0) \g /dev/null
SELECT is((SELECT count(*) FROM begin_deletions('a', 1000, 100)), 0::bigint, 'the_longest_delay_of_any_broker_applies');
UPDATE remote_objects SET retired_at = retired_at - interval '1 hour' WHERE key = 'lost';
SELECT is(ARRAY(SELECT begin_deletions('a', 1000, 100)), '{lost}', 'one_is_deleted_after_the_delay');
SELECT is(ARRAY(SELECT begin_deletions('a', 1000, 100)), '{}', 'by_one_broker');
SELECT finish_upload('a', 'lost', NULL, 1, '{}', NULL), finish_deletions('{lost}') \g /dev/null
SELECT ok(EXISTS (SELECT FROM remote_objects WHERE key = 'lost'), 'an_object_that_arrives_during_its_deletion_is_deleted_again');
SELECT set_remote_delete_delay('0') \g /dev/null
UPDATE remote_objects SET retired_at = now() WHERE state = 'retired';
SELECT isnt(ARRAY(SELECT begin_deletions('a', 1000, 100)), '{}', 'an_administrator_can_shorten_the_delay');
SELECT throws_ok($$SELECT set_remote_delete_delay('-1 day')$$, '22023', NULL, 'but_not_below_zero');

-- Open transactions and local readers.
SELECT pg_temp.make_tiered('held', 2, '{"local.retention.bytes": 0}'), pg_temp.init('x') \g /dev/null
SELECT begin_transaction('x', pg_temp.producer('x'), 0, 600000), pg_temp.add('x', 0, 'held', 0, 1, repeat('t', 100)) \g /dev/null
SELECT pg_temp.fill('held', 2), commit_offset('sql', 'held', 0, 3), configure_queue('jobs', topic => 'held') \g /dev/null
SELECT pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('held'), '0 0 4 9', 'an_open_transaction_stops_uploads_and_unsettled_jobs_stay_local');
SELECT pg_temp.finish('x', 0, false), reset_offset('jobs', 'held', 0, 'latest'), pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('held'), '0 2 10 10', 'records_stay_local_until_consume_has_returned_them');
SELECT is((SELECT count(*) FROM consume('sql', 'held')), 5::bigint, 'which_it_does');
SELECT pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('held'), '0 10 10 10', 'and_then_they_are_offloaded');

SELECT pg_temp.make_tiered('early', 2, '{"local.retention.bytes": 0, "pgcursus.declared.queues": "workers"}') \g /dev/null
SELECT pg_temp.tier() \g /dev/null
SELECT is((SELECT count(acknowledge(receipt)) FROM take('workers', 'early', 10)), 4::bigint,
          'jobs_stay_local_for_a_declared_queue_whose_workers_have_not_started');
SELECT pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('early'), '0 4 4 4', 'until_it_has_settled_them');

-- KIP-950.
SELECT pg_temp.alter('held', '{"remote.log.copy.disable": true, "local.retention.bytes": -2}'), pg_temp.fill('held', 3) \g /dev/null
SELECT is(pg_temp.tier(), 0, 'remote_log_copy_disable_stops_uploads');
SELECT is(pg_temp.tiers('held'), '0 10 10 16', 'and_keeps_the_history');
SELECT pg_temp.alter('held', '{"remote.log.copy.disable": false}') \g /dev/null
SELECT is(pg_temp.tier(), 2, 'uploads_resume_without_an_append');
SELECT pg_temp.alter('held', '{"remote.storage.enable": false, "remote.log.delete.on.disable": true}'), pg_temp.tier() \g /dev/null
SELECT is(pg_temp.tiers('held'), '10 10 - 16', 'disabling_tiered_storage_removes_the_history');
SELECT ok(pg_temp.states('held') !~ 'stored', 'and_retires_every_object');

-- KIP-1241.
SELECT pg_temp.make_tiered('lag', 3, '{"remote.copy.lag.ms": 3600000, "remote.copy.lag.bytes": 300}') \g /dev/null
SELECT is(pg_temp.tier(), 0, 'an_upload_waits_for_the_copy_lag');
SELECT pg_temp.fill('lag', 1) \g /dev/null
SELECT is(pg_temp.tier(), 1, 'until_enough_bytes_follow');
SELECT pg_temp.let_pass('2 hours') \g /dev/null
UPDATE cleaner_states SET transfer_at = transfer_at - interval '2 hours';
SELECT is(pg_temp.tier(), 2, 'or_enough_time_has_passed');

SELECT * FROM finish();
ROLLBACK;
