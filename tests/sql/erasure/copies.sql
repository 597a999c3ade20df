-- erase() removes the copies of its records: jobs, dead letters, delayed and pending records, and aggregates.
BEGIN;
\ir ../helpers.sql
\ir ../queue_helpers.sql
\ir ../erasure_helpers.sql
SELECT no_plan();
SET LOCAL jit = off;

-- The jobs of key a are in every state, beside those of key b. Their names and errors have the marker "zzz".
CREATE FUNCTION pg_temp.prepare(_topic text, _is_ordered boolean) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
  _name text;
BEGIN
  TRUNCATE published, held;
  PERFORM create_topic(_topic, 1), configure_queue(_topic, topic => _topic, ordered => _is_ordered);
  FOREACH _name IN ARRAY '{azzz-done,azzz-dead,b-dead,azzz-redriven,azzz-discarded,azzz-running}'::text[] LOOP
    PERFORM pg_temp.publish(_topic, _name), relay_outbox(), pg_temp.take(_topic, _topic, 1);
    PERFORM pg_temp.acknowledge(_topic, _name) WHERE _name = 'azzz-done';
    PERFORM reject(pg_temp.receipt(_topic, _name), reason => _name), relay_outbox() WHERE _name !~ 'done|running';
  END LOOP;
  PERFORM pg_temp.publish(_topic, 'b-next azzz-retrying'), relay_outbox(), pg_temp.take(_topic, _topic);
  PERFORM retry(receipt, '1 hour', name) FROM held WHERE name IN ('b-next', 'azzz-retrying');
  PERFORM pg_temp.publish(_topic, string_agg(CASE n % 2 WHEN 0 THEN 'azzz-' ELSE 'c-' END || n, ' ')) FROM generate_series(1, 60) n;
  PERFORM relay_outbox(), pg_temp.take(_topic, _topic, 1), pg_temp.acknowledge(_topic, 'c-1');
  PERFORM discard(_topic, _topic, ids => pg_temp.ids('azzz-discarded')), redrive(_topic, _topic, ids => pg_temp.ids('azzz-redriven'));
  PERFORM configure_queue(_topic || '-letters', topic => _topic || '.dlq');
  PERFORM retry(t.receipt, '1 hour', text_of(t.payload)) FROM take(_topic || '-letters', _topic || '.dlq', 1) t;
  PERFORM nack_record(log_id, 0, 0, 0, '.DLQ', header_block('{"a": "b"}'), true) FROM topic_definition(_topic);
  PERFORM pg_temp.publish(_topic, 'azzz-waiting'), relay_outbox();
END
$$;
-- Runs the queue until it is empty, and returns the number of jobs and of those with the marker.
CREATE FUNCTION pg_temp.drain(_topic text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  _names text := '';
  _taken text;
BEGIN
  FOR _ IN 1 .. 40 LOOP
    PERFORM pg_temp.wait();
    _taken := pg_temp.take(_topic, _topic);
    PERFORM pg_temp.acknowledge(_topic, _taken) WHERE _taken <> '';
    _names := _names || ' ' || _taken;
  END LOOP;
  RETURN regexp_count(_names, '\S+') || ' ' || regexp_count(_names, 'zzz');
END
$$;
CREATE FUNCTION pg_temp.checks(_topic text, _is_ordered boolean, _arguments text) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
  _counts text[];
  _result text;
BEGIN
  PERFORM pg_temp.prepare(_topic, _is_ordered);
  RETURN NEXT is(pg_temp.tables_with('zzz'), 'job_copies job_outcomes queue_deliveries record_batches', _topic || ': copies exist');
  FOREACH _result IN ARRAY '{true,false}'::text[] LOOP
    EXECUTE format('SELECT e::text FROM erase(%L, %s, preview => %s) e', _topic, _arguments, _result) INTO _result;
    _counts := _counts || _result;
  END LOOP;
  RETURN NEXT is(_counts, ARRAY['(37,0,4)', '(37,0,4)'], _topic || ': the preview has the counts');
  RETURN NEXT is(pg_temp.tables_with('zzz'), '', _topic || ': no copy remains');
  RETURN NEXT is(ARRAY(SELECT DISTINCT concat_ws('/', s.state, s.error) FROM published p, job_status(_topic, _topic, p.id) s
                        WHERE p.name ~ 'zzz' AND p.name !~ 'done|running'), '{cancelled/the record was erased}', _topic || ': the status says so');
  RETURN NEXT is(pg_temp.status(_topic, _topic, 'azzz-running b-dead'), 'running/1 dead/1/b-dead', _topic || ': other states stay');
  RETURN NEXT is((SELECT ARRAY[waiting + delayed, taken]::int[] FROM queues WHERE "group" = _topic), '{30,1}',
                 _topic || ': the queue counts the rest');
  IF _is_ordered THEN
    PERFORM reject(pg_temp.receipt(_topic, 'azzz-running')), relay_outbox();
  END IF;
  RETURN NEXT is(pg_temp.drain(_topic), '30 0', _topic || ': only the other jobs run');
  RETURN NEXT is((job_status(_topic, _topic, pg_temp.id('azzz-running'))).state, 'cancelled', _topic || ': a running job does not return');
  RETURN NEXT is(ARRAY(SELECT payload_text FROM dead_letters WHERE topic = _topic), '{b-dead}', _topic || ': other dead letters stay');
  RETURN NEXT is_empty('TABLE inconsistencies', _topic || ': all is consistent');
END
$$;
SET LOCAL client_min_messages = error;
SELECT pg_temp.checks('by-key', false, $$'a'$$);
SELECT pg_temp.checks('ordered', true, $$'a', since => '2020-01-01'$$);
SELECT pg_temp.checks('by-offset', false, $$offsets => ARRAY(SELECT "offset" FROM records('by-offset', key => 'a'))$$);

-- A job that runs during the erasure, and is then returned to the queue.
CREATE FUNCTION pg_temp.returns(_topic text, _is_ordered boolean, _is_redriven boolean, _call text) RETURNS SETOF text
LANGUAGE plpgsql AS $$
BEGIN
  TRUNCATE published, held;
  PERFORM create_topic(_topic, 1), configure_queue(_topic, topic => _topic, ordered => _is_ordered);
  PERFORM pg_temp.publish(_topic, 'azzz b'), relay_outbox(), pg_temp.take(_topic, _topic);
  IF _is_redriven THEN
    PERFORM reject(VARIADIC array_agg(receipt)), relay_outbox(), redrive(_topic, _topic) FROM held;
    TRUNCATE held;
    PERFORM pg_temp.take(_topic, _topic);
  END IF;
  PERFORM erase(_topic, 'a');
  RETURN NEXT is_empty('TABLE inconsistencies', _topic || ': the running job is consistent');
  EXECUTE format('SELECT ' || _call, pg_temp.receipt(_topic, 'azzz'));
  PERFORM retry(pg_temp.receipt(_topic, 'b'), '1 hour');
  RETURN NEXT is(pg_temp.tables_with('zzz'), '', _topic || ': its error is not stored');
  RETURN NEXT is(ARRAY(SELECT id FROM jobs WHERE "group" = _topic), pg_temp.ids('b'), _topic || ': only the other job returns');
  RETURN NEXT is((SELECT waiting + delayed FROM queues WHERE "group" = _topic)::int, 1, _topic || ': and is counted');
  PERFORM pg_temp.publish(_topic, 'a-new'), relay_outbox();
  RETURN NEXT is(pg_temp.take(_topic, _topic), 'a-new', _topic || ': its key is free');
  RETURN NEXT is_empty('TABLE inconsistencies', _topic || ': all is consistent');
END
$$;
SELECT pg_temp.returns(concat_ws('-', split_part(c, '(', 1), k.name), k.name = 'ordered', k.name = 'redriven', c)
  FROM unnest('{plain,ordered,redriven}'::text[]) AS k (name),
       unnest(ARRAY[$$retry(%L, '1 hour', 'zzz')$$, $$postpone(%L, '1 hour')$$, $$release(%L)$$, $$reject(%L, reason => 'zzz')$$]) c;

-- One of two dead letters of a job is erased in their own topic.
SELECT create_topic('twice', 1), configure_queue('first', topic => 'twice'), configure_queue('second', topic => 'twice') \g /dev/null
SELECT publish('twice', 'k', 'v') AS job, relay_outbox() \gset
SELECT reject(t.receipt, reason => q.error), relay_outbox()
  FROM (VALUES ('first', 'zzz'), ('second', 'other')) AS q (name, error), take(q.name, 'twice') t \g /dev/null
SELECT is((erase('twice.dlq', offsets => '{0}')).records, 1::bigint, 'a_dead_letter_is_erased');
SELECT is(pg_temp.tables_with('zzz'), '', 'with_the_error_of_its_job');
SELECT is(ARRAY(SELECT (job_status(q, 'twice', :job)).state FROM unnest('{first,second}'::text[]) q), '{cancelled,dead}', 'in_its_queue');

-- Copies that have outlived their records.
SELECT pg_temp.prepare('trimmed', false), pg_temp.delete_records('trimmed', -1) \g /dev/null
DELETE FROM record_batches WHERE log_id = (SELECT log_id FROM topic_definition('trimmed'));
SELECT is((erase('trimmed', 'a'))::text, '(1,0,4)', 'dead_letters_and_a_redriven_job_are_found_without_their_records');
SELECT is(pg_temp.tables_with('zzz'), '', 'and_so_are_the_copies_of_jobs');
SELECT truncate_topic(name, revision) FROM topic_definitions WHERE name = 'by-key' \g /dev/null
SELECT publish_now('by-key', 'k', 'v') FROM generate_series(0, 2) \g /dev/null
SELECT is((erase('by-key', offsets => '{2}'))::text, '(1,0,0)', 'the_dead_letter_of_an_earlier_record_at_that_offset_stays');

SELECT create_topic('range', 1), configure_queue('range', topic => 'range') \g /dev/null
SELECT pg_temp.append('range', array_fill('v'::text, '{2000}')), erase('range', offsets => ARRAY(SELECT generate_series(0, 1998))) \g /dev/null
SELECT pg_stat_get_xact_numscans('job_outcomes_cancelled'::regclass) + pg_stat_get_xact_numscans('job_outcomes_offset'::regclass) AS scans \gset
SELECT is(ARRAY(SELECT "offset" FROM take('range', 'range', 5)), '{1999}', 'a_worker_passes_an_erased_range');
SELECT cmp_ok(pg_stat_get_xact_numscans('job_outcomes_cancelled'::regclass) + pg_stat_get_xact_numscans('job_outcomes_offset'::regclass) - :scans,
              '<', 20::bigint, 'at_once');

-- Records that are not in the log yet.
SELECT create_topic('later', 2) \g /dev/null
SELECT publish('later', k, k || '-value', idempotency_key => md5(k || d), deliver_at => now() + d::interval)
  FROM unnest('{zzz,other}'::text[]) k, unnest('{0,1 day}'::text[]) d \g /dev/null
SELECT schedule('daily', 'later', '0 0 * * *', key => 'zzz'::text, payload => 'v'::text) \g /dev/null
SELECT throws_like($$SELECT erase('later', 'zzz')$$, '%schedule "daily" publishes records with this key%', 'a_schedule_is_refused');
SELECT unschedule('daily') \g /dev/null
SELECT is((erase('later', 'zzz', preview => p))::text, '(1,1,0)', 'pending_and_delayed_records_count') FROM unnest('{t,f}'::boolean[]) p;
SELECT is(pg_temp.tables_with('zzz'), '', 'and_are_erased');
SELECT publish('later', 'zzz'::text, 'again'::text, idempotency_key => md5('zzz0')), relay_outbox() \g /dev/null
SELECT is(ARRAY(SELECT key_text FROM records('later') UNION ALL SELECT key_text FROM delayed), '{other,other}',
          'a_repeated_publish_restores_nothing');

-- Aggregates whose events share rows.
SELECT count(*) FROM pg_temp.create_topic('events', 1, _event_sourcing => true) \g /dev/null
SELECT pg_temp.append_events('events', ARRAY['first', 'zzz', repeat('long', 300)], ARRAY[v, v, v]) FROM generate_series(1::bigint, 3) v \g /dev/null
SELECT save_snapshot('events', k, 2, k || '-state') FROM unnest('{first,zzz}'::text[]) k \g /dev/null
CREATE TEMP VIEW others AS
SELECT to_jsonb(r) FROM unnest(ARRAY['first', repeat('long', 300)]) k, read_stream('events', k) r
 UNION ALL
SELECT to_jsonb(s) FROM streams s WHERE aggregate_text <> 'zzz';
CREATE TEMP TABLE others_before AS TABLE others;
SELECT throws_like(format($$SELECT erase('events', %s)$$, a), '%only a whole aggregate%', a || ' is rejected')
  FROM unnest(ARRAY[$$offsets => '{1}'$$, $$'zzz', since => now()$$]) a;
SELECT is((erase('events', 'zzz')).records, 3::bigint, 'an_aggregate_is_erased');
SELECT is(pg_temp.tables_with('zzz'), '', 'with_its_index_and_snapshot');
SELECT results_eq('TABLE others', 'TABLE others_before', 'the_others_load_as_before');
SELECT is((pg_temp.append_events('events', '{zzz}', '{4}')).event_statuses, '{version_conflict}', 'a_stale_writer_gets_a_conflict');
SELECT throws_like($$SELECT save_snapshot('events', 'zzz', 3, 'state')$$, '%exceeds the version%', 'and_cannot_save_its_snapshot');
SELECT is((pg_temp.append_events('events', '{zzz}', '{1}')).appended_count, 1, 'the_key_can_begin_a_new_aggregate');
SELECT is_empty('TABLE inconsistencies', 'all_is_consistent');
SELECT * FROM finish();
ROLLBACK;
