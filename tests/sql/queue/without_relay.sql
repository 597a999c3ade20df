-- Jobs are counted, listed and changed while no broker or worker relays them.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
SELECT no_plan();
SET client_min_messages = error;
SELECT pg_temp.create_topic(t, 1) FROM unnest('{t,u}'::text[]) t \g /dev/null
SELECT pg_temp.create_topic('wide', 3) \g /dev/null
SELECT configure_queue(g, topic => t) FROM (VALUES ('g', 't'), ('other', 't'), ('u', 'u'), ('wide', 'wide')) v (g, t) \g /dev/null

-- The same backlog from five sources: scheduled/waiting/running/retrying/dead, queues.waiting, the lag, and two metrics.
CREATE FUNCTION pg_temp.backlog(_group text) RETURNS text LANGUAGE sql AS $$
  SELECT concat_ws(' ', concat_ws('/', b.scheduled, b.waiting, b.running, b.retrying, b.dead_letters),
                   (SELECT sum(waiting) FROM queues WHERE "group" = _group), (SELECT sum(lag) FROM group_lag WHERE "group" = _group),
                   (SELECT waiting FROM group_stats(100) WHERE "group" = _group),
                   (SELECT sum(lag) FROM group_lag_stats(100) WHERE "group" = _group))
    FROM queue_backlogs b
   WHERE b."group" = _group
$$;
-- The age in hours, if the views, the console and the metrics agree.
CREATE FUNCTION pg_temp.age() RETURNS numeric LANGUAGE sql AS $$
  SELECT round(extract(epoch FROM now() - b.oldest_waiting_at) / 3600)
    FROM queue_backlogs b JOIN queues q USING ("group", oldest_waiting_at)
    JOIN show_queues(NULL, NULL, NULL, true, 0, 10) s USING ("group", oldest_waiting_at)
    JOIN group_lag_stats(100) m USING ("group")
   WHERE b."group" = 'g' AND abs(m.waits_seconds - extract(epoch FROM now() - b.oldest_waiting_at)) < 1000
$$;
-- Reads all pages. _action, a statement with the parameter $1 for the IDs, runs after each.
CREATE FUNCTION pg_temp.listed(_group text, _topic text, _state text, _size int DEFAULT 2, _task text DEFAULT NULL, _action text DEFAULT NULL)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _page  record;
  _next  text;
  _names text[] := '{}';
BEGIN
  LOOP
    _page := list_jobs(_group, _topic, _state, _task, _size, _next);
    ASSERT cardinality(_page.jobs) <= _size;
    _names := _names || ARRAY(SELECT text_of(j.payload) FROM unnest(_page.jobs) j);
    IF _action IS NOT NULL THEN
      EXECUTE _action USING ARRAY(SELECT j.id FROM unnest(_page.jobs) j);
    END IF;
    _next := _page.next_page;
    EXIT WHEN _next IS NULL;
  END LOOP;
  RETURN array_to_string(_names, ' ');
END
$$;
CREATE FUNCTION pg_temp.make_due(_names text, _ago interval) RETURNS void LANGUAGE sql AS $$
  UPDATE delayed_records SET deliver_at = now() - _ago WHERE id = ANY (pg_temp.ids(_names));
  SELECT count_delayed_records(log_id, 0, deliver_at) FROM delayed_records WHERE id = ANY (pg_temp.ids(_names));
$$;

-- The backlog
SELECT is(pg_temp.backlog('g'), '0/0/0/0/0 0 0 0 0', 'an_empty_queue_has_no_backlog');
SELECT pg_temp.publish('t', 'a b c'), pg_temp.publish('t', 'due1 due2 due3 late1 late2', '1 h') \g /dev/null
UPDATE outbox_records SET staged_at = now() - interval '1 h' * CASE id WHEN pg_temp.id('a') THEN 2 ELSE 1 END;
SELECT is(pg_temp.backlog('g'), '5/3/0/0/0 3 3 3 3', 'the_backlog_is_visible_while_no_worker_runs');
SELECT is(pg_temp.age(), 2::numeric, 'a_job_in_the_outbox_waits_since_it_was_published');
SELECT pg_temp.make_due('due1', '4 h'), pg_temp.make_due('due2 due3', '3 h') \g /dev/null
SELECT is(pg_temp.backlog('g'), '2/6/0/0/0 6 6 6 6', 'due_jobs_are_waiting');
SELECT is(pg_temp.age(), 4::numeric, 'they_wait_since_their_due_time');
SELECT is(pg_temp.status('g', 't', 'due1 late1'), 'waiting/0 scheduled/0', 'job_status_agrees');
SELECT results_eq($$SELECT state, count(*), count(until) FROM jobs WHERE "group" = 'g' GROUP BY 1 ORDER BY 1$$,
                  $$VALUES ('scheduled', 2::bigint, 2::bigint), ('waiting', 6, 0)$$, 'the_view_jobs_agrees');
SELECT is(ARRAY[pg_temp.listed('g', 't', 'waiting'), pg_temp.listed('g', 't', 'scheduled')], '{a b c due1 due2 due3,late1 late2}',
          'list_jobs_agrees');
SELECT ok(bool_and(cancel_job('g', 't', i)), 'jobs_are_cancelled_in_every_place') FROM unnest(pg_temp.ids('a due1 late1')) i;
SELECT is(pg_temp.backlog('g'), '1/4/0/0/0 4 4 4 4', 'cancelled_jobs_are_not_counted');
SELECT is(pg_temp.age(), 3::numeric, 'nor_do_they_have_an_age');
SELECT is(pg_temp.listed('g', 't', NULL, 1), 'b c due2 due3 late2', 'nor_are_they_listed');
SELECT is(pg_temp.backlog('other'), '2/6/0/0/0 6 6 6 6', 'other_queues_still_count_them');
SELECT deliver_due_records() \g /dev/null
SELECT is(pg_temp.backlog('g'), '1/4/0/0/0 4 4 4 4', 'moving_due_jobs_to_the_outbox_changes_no_count');
SELECT relay_outbox() \g /dev/null
SELECT is(pg_temp.backlog('g'), '1/4/0/0/0 4 4 4 4', 'nor_does_appending_them');

SELECT pg_temp.take('g', 't'), retry(pg_temp.receipt('g', 'b'), '1 h'), reject(pg_temp.receipt('g', 'c'), 'bad') \g /dev/null
SELECT is(pg_temp.backlog('g'), '1/0/2/1/1 0 3 0 3', 'a_dead_letter_in_the_outbox_is_counted');
SELECT is(oldest_waiting_at, NULL, 'running_jobs_and_backoffs_have_no_age') FROM queue_backlogs WHERE "group" = 'g';
SELECT run_job_now('g', 't', pg_temp.id('b')) \g /dev/null
SELECT is(pg_temp.backlog('g'), '1/0/2/1/1 1 3 1 3', 'a_job_that_is_run_now_is_available_at_once');
UPDATE queue_deliveries SET leased_until = now() - interval '5 h' WHERE leased_until IS NOT NULL;
SELECT is(pg_temp.backlog('g'), '1/0/0/3/1 3 3 3 3', 'jobs_with_an_expired_lease_are_available');
SELECT is(pg_temp.age(), 5::numeric, 'they_wait_since_it_expired');

-- Dead letters in the outbox
SELECT results_eq($$SELECT id, payload_text, error, dead_letter_offset FROM dead_letters$$,
                  $$VALUES (pg_temp.id('c'), 'c', 'bad', NULL::bigint)$$, 'the_arguments_of_a_dead_job_are_readable');
SELECT is(d, (list_jobs('g', 't', 'dead')).jobs[1], 'it_is_listed_and_described') FROM describe_job('g', 't', pg_temp.id('c')) d;
SELECT is((state, error, attempts, failed_at IS NOT NULL, headers)::text, '(dead,bad,1,t,)', 'it_has_its_error_and_time')
  FROM describe_job('g', 't', pg_temp.id('c'));
SELECT is(pg_temp.listed('other', 't', 'dead'), '', 'it_belongs_to_one_queue');
SELECT publish('t.dlq', payload => 'forged'::text, headers => '{"__dlq.errors.group": "g", "__dlq.errors.topic": "t"}') \g /dev/null
SELECT is(ARRAY[pg_temp.listed('g', 't', 'dead'), (SELECT string_agg(payload_text, ' ') FROM dead_letters)], '{c,c}',
          'a_forged_one_is_not_listed');
SELECT is(redrive('g', 't', pg_temp.ids('c')), 1::bigint, 'it_can_be_redriven');
SELECT is(ARRAY[pg_temp.listed('g', 't', 'dead'), pg_temp.listed('g', 't', 'waiting')], '{"",c}', 'and_is_waiting_at_once');

-- Pages
CREATE FUNCTION pg_temp.add(_topic text, _first int, _last int, _delay interval DEFAULT NULL) RETURNS void LANGUAGE sql AS $$
  SELECT count(publish(_topic, n::text, n::text, event_type => 'task' || n % 2, deliver_at => now() + _delay))
    FROM generate_series(_first, _last) n
$$;
CREATE FUNCTION pg_temp.sorted(_names text) RETURNS int[] LANGUAGE sql AS $$
  SELECT array_agg(n::int ORDER BY n::int) FROM string_to_table(_names, ' ') n
$$;
SELECT pg_temp.add('wide', 1, 20), relay_outbox(), (SELECT count(*) FROM take('wide', 'wide', 9)) \g /dev/null
SELECT pg_temp.add('wide', 21, 30), pg_temp.add('wide', 31, 37, '1 h'), pg_temp.add('u', 1, 5, '1 h'), pg_temp.add('wide', 38, 40, '2 h') \g /dev/null
SELECT is(pg_temp.sorted(pg_temp.listed('wide', 'wide', NULL, s)), ARRAY(SELECT generate_series(1, 40)), 'pages_of_' || s || '_have_each_job_once')
  FROM unnest('{1,2,3,7,100}'::int[]) s;
SELECT is(pg_temp.sorted(pg_temp.listed('wide', 'wide', NULL, 3, 'task1', $$SELECT count(cancel_job('wide', 'wide', i)) FROM unnest($1) i$$)),
          ARRAY(SELECT generate_series(1, 39, 2)), 'pages_of_a_task_stay_valid_while_its_jobs_are_cancelled');
SELECT is((list_jobs('u', 'u', max_jobs => 5)).next_page, NULL, 'a_full_page_can_be_the_last');

SELECT pg_temp.add('u', 11, 14), relay_outbox(), (SELECT count(reject(receipt)) FROM take('u', 'u', 10)), pg_temp.add('u', 15, 20),
       relay_outbox(), (SELECT count(reject(receipt)) FROM take('u', 'u', 10)) \g /dev/null
SELECT is(pg_temp.listed('u', 'u', 'dead', 3), '20 19 18 17 16 15 14 13 12 11', 'dead_jobs_are_listed_newest_first');
SELECT is(pg_temp.listed('u', 'u', 'dead', 1, 'task0', $$SELECT discard('u', 'u', '{0}')$$), '20 18 16 14 12',
          'a_page_follows_dead_letters_from_the_outbox_into_the_log');
SELECT is(pg_temp.listed('u', 'u', 'dead', 2, 'task1', $$SELECT discard('u', 'u', $1)$$), '19 17 15 13 11', 'they_can_be_discarded_by_page');
SELECT is(pg_temp.listed('u', 'u', 'dead'), '20 18 16 14 12', 'the_others_remain');

SELECT publish('u', repeat('k', 300), 'x' || repeat('é', 300), event_type => 'long') AS long \gset
SELECT is((octet_length(j.key), length(text_of(j.payload)), j.payload_bytes)::text, '(256,128,601)', 'a_list_cuts_between_characters')
  FROM list_jobs('u', 'u', event_type => 'long') p, unnest(p.jobs) j;
SELECT is(octet_length(payload), 601, 'a_description_has_the_whole_payload') FROM describe_job('u', 'u', :long);
SELECT is(describe_job('g', 't', :long)::text, format('(%s,unknown,,,,,,,,,,,,,,,)', :long), 'a_job_of_another_topic_is_unknown');

-- A redrive by ID decodes only the dead letters that may match.
SELECT results_eq($$SELECT may_be_letter_of(h, '{7,-3}')
                      FROM unnest(ARRAY[header_block('{"__dlq.job.id": 70}'), header_block('{"__dlq.job.id": 7, "z": 1}'),
                                        header_block('{"__dlq.job.id": -3}'), header_block('{"other": 1}'),
                                        join_headers(header_block('{"__dlq.job.id": 8}'), header_block('{"__dlq.job.id": 7}'))]) h$$,
                  '{f,t,t,t,t}'::boolean[], 'only_the_letter_of_another_job_is_skipped');

-- Hostile arguments
SELECT throws_ok(format('SELECT list_jobs(''u'', ''u'', %s)', a), '22023', NULL, 'rejects ' || a)
  FROM unnest(ARRAY['''completed''', 'max_jobs => 0', 'max_jobs => 1001', 'max_jobs => NULL', 'page => ''''', 'page => ''dead:0:5''',
                    'page => ''log:0:99999999999999999999''', '''dead'', page => ''log:0:0''']) a;
SELECT lives_ok($$SELECT list_jobs('u', 'u', CASE place WHEN 'dead' THEN place END, page => concat_ws(':', place, major, minor))
                    FROM unnest('{deliveries,log,outbox,delayed,dead}'::text[]) place, unnest('{0,999999999999999999}'::text[]) major,
                         unnest('{0,999999999999999999,-999999999999999999}'::text[]) minor$$, 'any_position_is_safe');

-- Rights
CREATE ROLE without_relay_reader IN ROLE pgcursus_reader;
SELECT pg_temp.add('u', 21, 21), relay_outbox(), (SELECT max(id) FROM take('u', 'u', 100) WHERE reject(receipt) > 0) AS dead \gset
SELECT add_acl_entry('topic', n, 'User:role:without_relay_reader', 'all', permission => 'deny') FROM unnest('{u.dlq,t}'::text[]) n \g /dev/null
SELECT add_acl_entry('group', 'wide', 'User:role:without_relay_reader', 'all', permission => 'deny') \g /dev/null
SELECT add_acl_entry(r, '*', 'User:role:without_relay_reader', 'all') FROM unnest('{topic,group}'::text[]) r \g /dev/null
SET ROLE without_relay_reader;
SELECT results_eq('SELECT "group" COLLATE "default", dead_letters, has_more_dead_letters FROM queue_backlogs', $$VALUES ('u', NULL::bigint, NULL::boolean)$$,
                  'counts_need_the_rights_of_the_lists');
SELECT is_empty('SELECT FROM dead_letters', 'dead_letters_in_the_outbox_need_the_right_to_read_their_topic');
SELECT throws_ok(format('SELECT %s', c), '42501', NULL, 'denies ' || c)
  FROM unnest(ARRAY['list_jobs(''u'', ''u'', ''dead'')', 'list_jobs(''g'', ''t'')', 'list_jobs(''wide'', ''wide'')',
                    'describe_job(''g'', ''t'', 1)', 'describe_job(''wide'', ''wide'', 1)']) c;
SELECT is((state, failed_at)::text, '(dead,)', 'a_description_omits_a_denied_dead_letter') FROM describe_job('u', 'u', :dead);
RESET ROLE;
SELECT * FROM finish();
ROLLBACK;
