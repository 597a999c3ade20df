-- A job that is still owed outlives retention and compaction, without keeping the records around it.
-- pytest: gate
BEGIN;
\ir ../helpers.sql
SELECT no_plan();
SET client_min_messages = error;
-- Each row is a segment, and every record has expired, unless its topic has a limit of its own.
CREATE FUNCTION pg_temp.clean() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM FROM append_outbox_records(ARRAY(SELECT ctid FROM outbox_records)), advance_clock('10 ms');
  UPDATE housekeeping_progress SET reviewed_limits = NULL;
  WHILE (retain_logs(168, 0, 1, 1)).more LOOP END LOOP;
  WHILE (compact_logs(0, 1, 1)).more LOOP END LOOP;
  WHILE (clean_queues()).more LOOP END LOOP;
  UPDATE job_state_cleanups SET checked_at = NULL;
  PERFORM pg_temp.run_steps('expire_job_states()');
END
$$;
CREATE FUNCTION pg_temp.let_years_pass() RETURNS void LANGUAGE sql AS $$
  SELECT pg_temp.clean();
  UPDATE queue_holds SET held_since = held_since - interval '20 years';
  UPDATE job_copies SET copied_at = copied_at - interval '20 years';
  SELECT pg_temp.clean(), pg_temp.clean();
$$;
CREATE FUNCTION pg_temp.delete_records(_topic text, _offset bigint) RETURNS void LANGUAGE sql AS
  $$SELECT trim_partitions(ARRAY[t.log_id], '{0}', ARRAY[_offset]) FROM topic_definition(_topic) t$$;
CREATE TEMP TABLE ids (name text PRIMARY KEY, id bigint);
GRANT SELECT ON ids TO PUBLIC;
CREATE FUNCTION pg_temp.publish(_topic text, _names text, _key text DEFAULT NULL) RETURNS void LANGUAGE sql AS $$
  INSERT INTO ids SELECT n, publish(_topic, _key, n) FROM unnest(string_to_array(_names, ' ')) n;
  SELECT FROM append_outbox_records(ARRAY(SELECT ctid FROM outbox_records));
$$;
CREATE FUNCTION pg_temp.id(_name text) RETURNS bigint LANGUAGE sql AS 'SELECT id FROM ids WHERE name = _name';
CREATE FUNCTION pg_temp.states(_group text, _topic text, _names text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg((job_status(_group, _topic, pg_temp.id(n))).state, ' ') FROM unnest(string_to_array(_names, ' ')) n
$$;
CREATE FUNCTION pg_temp.work(_group text, _topic text) RETURNS text LANGUAGE sql AS $$
  SELECT string_agg(format('%s*%s', text_of(t.payload), t.delivery), ' ' ORDER BY t."offset")
    FROM take(_group, _topic, 9999) t, acknowledge(t.receipt)
$$;
CREATE FUNCTION pg_temp.stored(_topic text) RETURNS text LANGUAGE sql AS
  $$SELECT string_agg(payload_text, ' ' ORDER BY "offset") FROM records(_topic)$$;
CREATE FUNCTION pg_temp.dead(_group text) RETURNS text LANGUAGE sql AS
  $$SELECT string_agg(payload_text, ' ' ORDER BY "offset") FROM dead_letters WHERE "group" = _group$$;

-- One job in each state, in one row of the log and of the deliveries
SELECT create_topic('t'), configure_queue('g', topic => 't') \g /dev/null
SELECT pg_temp.publish('t', 'postponed done retrying running dead') \g /dev/null
SELECT CASE text_of(payload) WHEN 'postponed' THEN postpone(receipt, '30 days') WHEN 'done' THEN acknowledge(receipt)
                             WHEN 'retrying' THEN retry(receipt, '1 day', 'busy') WHEN 'dead' THEN reject(receipt, 'no') END
  FROM take('g', 't', 100, '10 days') \g /dev/null
SELECT pg_temp.publish('t', 'later'), pg_temp.work('g', 't'), pg_temp.publish('t', 'waiting'), configure_queue('g', paused => true) \g /dev/null
SELECT pg_temp.let_years_pass() \g /dev/null
SELECT is(pg_temp.states('g', 't', 'postponed retrying running dead waiting'), 'scheduled retrying running dead waiting', 'no_job_is_lost');
SELECT is(pg_temp.stored('t'), 'waiting', 'the_delivered_jobs_keep_no_record');
SELECT is((SELECT string_agg(text_of(payload), ' ' ORDER BY "offset") FROM jobs WHERE "group" = 'g'), 'postponed retrying running waiting',
          'they_are_listed');
SELECT is((SELECT (attempts, error, text_of(payload))::text FROM describe_job('g', 't', pg_temp.id('retrying'))), '(1,busy,retrying)',
          'a_kept_job_has_its_attempts_and_its_error');
SELECT is((SELECT is_redriven FROM show_job('g', 't', pg_temp.id('retrying'), NULL, 10)), false, 'it_is_not_shown_as_retried');
SELECT ok((SELECT held_bytes > 0 FROM group_stats(9) WHERE "group" = 'g'), 'the_space_of_the_queue_is_measured');
SELECT is((SELECT count(*) FROM check_queues() WHERE "check" = 'queue_holds_space'), 0::bigint, 'little_space_is_no_finding');
SELECT configure_queue('g', paused => false), run_job_now('g', 't', pg_temp.id('postponed')), redrive('g', 't') \g /dev/null
SELECT is(pg_temp.work('g', 't'), 'postponed*1 dead*1 waiting*1', 'they_run');
SELECT ok(cancel_job('g', 't', pg_temp.id('retrying')), 'a_kept_job_can_be_cancelled');
SELECT is(pg_temp.states('g', 't', 'postponed retrying'), 'completed cancelled', 'it_has_its_outcome');
SELECT is_empty('SELECT * FROM queue_violations()', 'the_bounds_hold');

-- Offset resets and trims
SELECT pg_temp.clean() \g /dev/null
SELECT is((SELECT string_agg(format('%s:%s', v.target, r.skipped), ' ')
             FROM unnest('{earliest,latest}'::text[]) AS v (target), reset_offset('g', 't', NULL, v.target, preview => true) r),
          'earliest:0 latest:1', 'a_preview_counts_the_kept_jobs_that_it_skips');
SELECT reset_offset('g', 't', NULL, 'earliest', force => true) \g /dev/null
SELECT is(pg_temp.states('g', 't', 'running'), 'waiting', 'a_reset_to_the_start_keeps_them');
SELECT is((SELECT count FROM trim_effects('t', 0, 4)), 1::bigint, 'a_trim_counts_them_also_below_the_log_start');
SELECT pg_temp.delete_records('t', 3) \g /dev/null
SELECT is(pg_temp.states('g', 't', 'running'), 'waiting', 'a_trim_before_a_kept_job_leaves_it');
SELECT pg_temp.delete_records('t', 4) \g /dev/null
SELECT is((pg_temp.states('g', 't', 'running'), pg_temp.work('g', 't'), (SELECT count(*) FROM job_copies))::text, '(unknown,,0)',
          'a_trim_beyond_it_removes_it');
SELECT pg_temp.publish('t', 'skipped') \g /dev/null
SELECT postpone(receipt, '1 day'), pg_temp.clean() FROM take('g', 't') \g /dev/null
SELECT is((SELECT replayed FROM reset_offset('g', 't', NULL, 'earliest', preview => true)), 1::bigint, 'a_preview_counts_a_job_that_runs_early');
SELECT reset_offset('g', 't', NULL, 'latest') \g /dev/null
SELECT is(pg_temp.states('g', 't', 'skipped'), 'unknown', 'a_reset_to_the_end_skips_it');

-- Truncation
SELECT pg_temp.publish('t', 'rejected old') \g /dev/null
SELECT reject(receipt) FROM take('g', 't') \g /dev/null
SELECT count(*) FROM truncate_topic('t', NULL) \g /dev/null
SELECT pg_temp.publish('t', 'new'), pg_temp.let_years_pass() \g /dev/null
SELECT is((pg_temp.dead('g'), pg_temp.work('g', 't'))::text, '(,new*1)', 'a_queue_keeps_the_jobs_that_follow_a_truncation');

-- Order per key, with compaction
SELECT create_topic('c', 1, '{"cleanup.policy": "compact"}'), configure_queue('o', topic => 'c', ordered => true) \g /dev/null
SELECT pg_temp.publish('c', n, 'k') FROM unnest('{k1,k2,k3}'::text[]) n \g /dev/null
SELECT retry(receipt, '1 day') FROM take('o', 'c', 10) \g /dev/null
SELECT pg_temp.publish('c', 'other', 'x'), pg_temp.work('o', 'c'), pg_temp.let_years_pass() \g /dev/null
SELECT is(pg_temp.stored('c'), 'k3 other', 'compaction_passes_blocked_jobs');
SELECT is(pg_temp.work('o', 'c'), NULL, 'they_stay_blocked');
SELECT run_job_now('o', 'c', pg_temp.id('k1')) \g /dev/null
SELECT is((SELECT string_agg(pg_temp.work('o', 'c'), ', ') FROM generate_series(1, 3)), 'k1*2, k2*1, k3*1', 'and_run_in_order');

-- A job whose lease never ends soon enough
SELECT create_topic('l'), configure_queue('l', topic => 'l'), pg_temp.publish('l', 'long short') \g /dev/null
SELECT count(*) FROM take('l', 'l', 1, '10 minutes') \g /dev/null
SELECT pg_temp.work('l', 'l'), pg_temp.let_years_pass() \g /dev/null
SELECT is((pg_temp.states('l', 'l', 'long'), pg_temp.stored('l'))::text, '(running,)', 'a_running_job_does_not_keep_the_log');

-- More prefetched jobs than one step copies
SELECT create_topic('w'), configure_queue('w', topic => 'w') \g /dev/null
SELECT pg_temp.append('w', array_fill('x'::text, '{700}')) \g /dev/null
SELECT postpone(receipt, '1 day') FROM take('w', 'w', 600) \g /dev/null
SELECT acknowledge(receipt) FROM take('w', 'w') \g /dev/null
SELECT pg_temp.let_years_pass() \g /dev/null
SELECT is((SELECT (count(*), count(DISTINCT id), pg_temp.stored('w'))::text FROM jobs WHERE "group" = 'w'), '(699,699,)', 'all_are_copied');
SELECT is((SELECT count(*) FROM take('w', 'w', 1000)), 99::bigint, 'the_prefetched_ones_are_delivered');
SELECT is_empty('SELECT * FROM queue_violations()', 'the_bounds_still_hold');

-- The doctor
SELECT create_topic('large'), configure_queue('large', topic => 'large'), publish('large', NULL, repeat('x', 2000000)) \g /dev/null
SELECT pg_temp.clean() \g /dev/null
SELECT alike((SELECT message FROM check_queues() WHERE "check" = 'queue_holds_space'), '%ueue large %', 'a_queue_that_holds_space_is_named');

-- Dead letters
SELECT create_topic('d'), configure_queue('d1', topic => 'd'), configure_queue('d2', topic => 'd') \g /dev/null
SELECT pg_temp.publish('d', 'd_a d_b d_c'), pg_temp.work('d2', 'd') \g /dev/null
SELECT reject(receipt) FROM take('d1', 'd', 3) \g /dev/null
SELECT pg_temp.publish('d', 'd_d'), pg_temp.work('d1', 'd') \g /dev/null
SELECT reject(receipt), pg_temp.clean() FROM take('d2', 'd') \g /dev/null
SELECT discard('d1', 'd', ARRAY[pg_temp.id('d_b')]), pg_temp.let_years_pass() \g /dev/null
SELECT is(pg_temp.stored('d.dlq'), 'd_a d_c d_d', 'a_dead_job_does_not_keep_a_discarded_one');
SELECT is(pg_temp.states('d1', 'd', 'd_a d_b'), 'dead unknown', 'nor_its_outcome');
SELECT bag_eq($$SELECT name FROM queue_held_bytes() WHERE name LIKE 'd_'$$, ARRAY['d1', 'd2'], 'their_queues_are_named');
SELECT is((redrive('d1', 'd', ARRAY[pg_temp.id('d_c')]), pg_temp.work('d1', 'd'))::text, '(1,d_c*1)', 'an_old_dead_job_can_be_retried');
SELECT discard('d2', 'd', ARRAY[pg_temp.id('d_d')]), pg_temp.clean() \g /dev/null
SELECT is(pg_temp.dead('d1'), 'd_a', 'the_other_one_stays');
SELECT discard('d1', 'd', ARRAY[pg_temp.id('d_a')]), pg_temp.clean() \g /dev/null
SELECT is((pg_temp.stored('d.dlq'), (SELECT count(*) FROM queue_held_bytes() WHERE name LIKE 'd_'))::text, '(,0)', 'the_topic_empties');
SELECT pg_temp.publish('d', 'd_e'), alter_topic('d.dlq', settings => '{"retention.bytes": 0}'), pg_temp.work('d2', 'd') \g /dev/null
SELECT reject(receipt), pg_temp.clean() FROM take('d1', 'd') \g /dev/null
SELECT is(pg_temp.dead('d1'), NULL, 'a_limit_of_the_dead_letter_topic_applies');
SELECT is_empty('SELECT * FROM storage_violations()', 'the_log_is_intact');

-- The queue of a role that may only read
CREATE ROLE owed_reader IN ROLE pgcursus_reader, pgcursus_writer;
SELECT create_topic('r'), add_acl_entry('topic', 'r', 'User:role:owed_reader', 'read'), pg_temp.publish('r', 'r_a r_b r_c') \g /dev/null
SELECT configure_queue('adopted', topic => 'r') \g /dev/null
SET ROLE owed_reader;
SELECT pgcursus.postpone(receipt, '365 days') FROM unnest('{hoard,adopted}'::text[]) q, pgcursus.take(q, 'r', 2) \g /dev/null
SELECT pgcursus.configure_queue('hoard', topic => 'r') \g /dev/null
RESET ROLE;
SELECT is((SELECT string_agg("group" || ':' || coalesce(max_hold::text, 'none'), ' ' ORDER BY 1) FROM queue_configs
            WHERE "group" IN ('hoard', 'adopted')), 'adopted:none hoard:7 days', 'only_the_queue_of_a_reader_has_a_limit');
SELECT is((SELECT count(*) FROM check_queues() WHERE "check" = 'queue_of_reader'), 1::bigint, 'the_doctor_names_it');
SELECT pg_temp.let_years_pass() \g /dev/null
SELECT is((pg_temp.dead('hoard'), (SELECT count(*) FROM jobs WHERE "group" = 'hoard'))::text, '(,0)', 'its_jobs_expire_and_so_do_their_dead_letters');
SELECT is(pg_temp.states('adopted', 'r', 'r_a r_b r_c'), 'scheduled scheduled waiting', 'those_of_the_other_queue_do_not');
SELECT configure_queue('hoard', topic => 'r') \g /dev/null
SELECT is((SELECT max_hold FROM queue_configs WHERE "group" = 'hoard'), NULL, 'an_administrator_can_remove_the_limit');

-- The clients of a broker
SELECT create_topic('b'), add_acl_entry('topic', 'b', 'User:*', 'read'), add_acl_entry('topic', 'b', 'User:producer', 'write') \g /dev/null
SELECT is((SELECT is_reader_queue(ensure_queue('b' || c.n, '{b}'), t)
             FROM set_client(c.name, c.name, '10.0.0.1', 'kafka', c.permissions), topic_definitions t WHERE t.name = 'b'),
          c.is_reader, format('the_queue_of_%s_with_{%s}', c.name, c.permissions))
  FROM (VALUES (1, 'root', 'admin', false), (2, 'producer', '', false), (3, 'producer', 'topic.read,group', true),
               (4, 'consumer', 'topic.read,topic.write,group', true), (5, NULL, 'admin,topic.write', true)) AS c (n, name, permissions, is_reader);
SELECT * FROM finish();
ROLLBACK;
