-- Which errors stop a connector, and what it moves before it stops.
BEGIN;
\ir ../helpers.sql
\ir ../connector_helpers.sql
SELECT no_plan();
CREATE FUNCTION pg_temp.steps(_connector text, _count int) RETURNS void LANGUAGE plpgsql
AS $$ BEGIN PERFORM pg_temp.step(_connector) FROM generate_series(1, _count); END $$;
SELECT publish_now('t', payload => n) FROM generate_series(0, 19) n \g /dev/null

SELECT pg_temp.as_app('CREATE TABLE fault AS SELECT NULL::text AS code'),
       pg_temp.create_sink('waiting', 'IF (TABLE fault) IS NOT NULL THEN RAISE USING ERRCODE = (TABLE fault); END IF') \g /dev/null
CREATE FUNCTION pg_temp.state_after(_sqlstate text, _steps int) RETURNS text LANGUAGE sql AS $$
  UPDATE app.fault SET code = _sqlstate;
  SELECT pg_temp.steps('waiting', _steps);
  SELECT c.state FROM connectors c WHERE c.name = 'waiting';
$$;
UPDATE connector_definitions SET permanent_failure_count = 4, batch_limit = 1;
SELECT is(pg_temp.state_after(s, 1), 'running', format('error_%s_does_not_stop_a_connector', s))
  FROM unnest('{55P03,40P01,40001,57014,53100,53200,53400,08006,58030,55006,25006}'::text[]) s;
SELECT is(date_trunc('second', c.due_at - c.last_step_at + '0.5 s'), '10 s', 'the_backoff_is_capped') FROM connector_definitions c;
SELECT alike(c.message, 'Connector waiting has failed 11 times in a row: %', 'the_doctor_reports_it')
  FROM check_installation(1) c WHERE c."check" = 'connector_retrying';
UPDATE connector_definitions SET permanent_failure_count = 0;
SELECT is(pg_temp.state_after('22012', 4), 'running', 'transient_errors_do_not_count_toward_the_five');
SELECT pg_temp.state_after(NULL, 5) \g /dev/null
SELECT is((c.records, c.failures, c.error)::text, '(20,0,)', 'the_batches_grow_again_after_the_errors') FROM connectors c;

UPDATE connector_definitions SET changed_at = now() - interval '1 hour', last_step_at = now() - interval '1 hour';
SELECT is(fail_overdue_connector(hashtext('waiting'), '20 s'), NULL, 'an_overdue_step_is_recorded_first');
SELECT is(fail_overdue_connector(hashtext('waiting'), '21 s'), 'waiting', 'and_then_terminated');
SELECT is((c.state, c.failures)::text, '(running,1)', 'which_counts_as_one_failure') FROM connectors c;

SELECT pg_temp.create_sink('picky', 'PERFORM 1 / (r."offset" - 13) FROM unnest(records) r') \g /dev/null
SELECT alike(pg_temp.step('picky'), 'topic "t", partition 0, offsets 0 to 19: division by zero%', 'an_error_names_its_batch');
SELECT pg_temp.steps('picky', 30) \g /dev/null
SELECT is(concat_ws(' ', c.state, c.records, c.error), 'failed 13 topic "t", partition 0, offset 13: division by zero (SQLSTATE 22012)',
          'a_sink_stops_at_the_bad_record_and_names_it')
  FROM connectors c WHERE c.name = 'picky';

SELECT pg_temp.create_source('mails', 'id serial PRIMARY KEY', '{"batch.size": 8}'),
       pg_temp.as_app('INSERT INTO mails SELECT FROM generate_series(1, 8); CREATE TABLE replies (id int REFERENCES mails);
                       INSERT INTO replies VALUES (6)'),
       pg_temp.steps('mails', 20) \g /dev/null
SELECT is((c.state, c.records)::text, '(failed,5)', 'a_source_stops_at_the_bad_row') FROM connectors c WHERE c.name = 'mails';
SELECT * FROM finish();
ROLLBACK;
