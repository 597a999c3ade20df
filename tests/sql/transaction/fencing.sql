-- An end that takes several commits fences the producer in the first one, and an exhausted epoch gives a new producer id.
BEGIN;
\ir ../helpers.sql
\ir ../transaction_helpers.sql
SELECT no_plan();
SELECT count(*) FROM pg_temp.create_topic('t', 4) \g /dev/null

-- Each helper is one request of a client that holds a producer id and an epoch. It returns the outcome or the error.
CREATE TYPE pg_temp.client AS (id text, producer bigint, epoch bigint);
CREATE FUNCTION pg_temp.ask(_call text) RETURNS transaction_result LANGUAGE plpgsql AS $$
DECLARE
  _response transaction_result;
BEGIN
  EXECUTE 'SELECT * FROM ' || _call INTO _response;
  RETURN _response;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  _response.error_code := SQLERRM;
  RETURN _response;
END
$$;
-- One marker a commit, so that every end takes several steps.
CREATE FUNCTION pg_temp.init_step(_c pg_temp.client) RETURNS transaction_result LANGUAGE sql AS $$
  SELECT pg_temp.ask(format('init_producer_epoch(%L, %L, %L, 60000, 1000, 1)', _c.id, _c.producer, _c.epoch))
$$;
CREATE FUNCTION pg_temp.end_step(_c pg_temp.client, _commit boolean, _version int DEFAULT 2)
RETURNS transaction_result LANGUAGE sql AS $$
  SELECT pg_temp.ask(format('%s(%L, %s, %s, %L, NULL, 1)', (ARRAY['end_producer_transaction', 'end_transaction_and_bump'])[_version],
                            _c.id, _c.producer, _c.epoch, _commit))
$$;
CREATE FUNCTION pg_temp.said(_a transaction_result) RETURNS text LANGUAGE sql AS $$
  SELECT coalesce(_a.error_code, CASE WHEN _a.more THEN 'more' END, _a.state)
$$;
CREATE FUNCTION pg_temp.next(_id text, _a transaction_result) RETURNS pg_temp.client LANGUAGE sql AS $$
  SELECT _id, _a.producer_id::bigint, _a.producer_epoch
$$;
CREATE FUNCTION pg_temp.start(_id text) RETURNS pg_temp.client LANGUAGE sql AS $$
  SELECT pg_temp.next(_id, init_producer_epoch(_id, NULL, NULL, 60000, 1000, 200))
$$;
CREATE FUNCTION pg_temp.put(_c pg_temp.client, _partition int) RETURNS append_status LANGUAGE sql AS $$
  SELECT a.status
    FROM pg_temp.append_in_transaction(_c.id, _c.producer, _c.epoch, 't', 1, ARRAY[convert_to(_c.id, 'UTF8')],
                                       jsonb_build_object('partition', _partition)) a
$$;
CREATE FUNCTION pg_temp.opened(_id text) RETURNS pg_temp.client LANGUAGE plpgsql AS $$
DECLARE
  _c pg_temp.client := pg_temp.start(_id);
BEGIN
  PERFORM pg_temp.put(_c, p) FROM generate_series(0, 2) p;
  RETURN _c;
END
$$;
-- The broker has died, and housekeeping finishes its work.
CREATE FUNCTION pg_temp.take_over() RETURNS void LANGUAGE sql AS $$
  UPDATE transaction_states SET changed_at = changed_at - interval '11 seconds';
  SELECT FROM abort_overdue_transactions(200);
$$;
CREATE FUNCTION pg_temp.committed(_id text) RETURNS bigint LANGUAGE sql AS $$
  SELECT count(*) FROM record_rows WHERE payload = convert_to(_id, 'UTF8') AND transaction_state = 'committed'
$$;

-- Every cause of an abort, interrupted after each of its steps. The producer then writes on and commits.
CREATE FUNCTION pg_temp.interrupted(_cause text, _steps int, _version int) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE
  _id text := concat_ws(' ', _cause, _steps, _version);
  _c  pg_temp.client := pg_temp.opened(_id);
BEGIN
  UPDATE transaction_states SET deadline = now() WHERE transactional_id = _id AND _cause = 'timeout';
  FOR _step IN 1 .. _steps LOOP
    CASE _cause
      WHEN 'successor' THEN PERFORM pg_temp.init_step((_id, NULL, NULL)::pg_temp.client);
      WHEN 'crs2_successor' THEN PERFORM pg_temp.init(_id, 1);
      WHEN 'own_init' THEN PERFORM pg_temp.init_step(_c);
      WHEN 'own_abort' THEN PERFORM pg_temp.end_step(_c, false, _version);
      WHEN 'timeout' THEN PERFORM transaction_status(_id, 1);
    END CASE;
  END LOOP;
  PERFORM pg_temp.take_over();
  IF _version = 1 THEN
    PERFORM pg_temp.ask(format('begin_next_transaction(%L, %s, %s, 1)', _id, _c.producer, _c.epoch));
  END IF;
  PERFORM pg_temp.put(_c, 3);
  PERFORM pg_temp.end_step(_c, true, _version);
  RETURN pg_temp.committed(_id);
END
$$;
SELECT is(pg_temp.interrupted(cause, steps, version), 0::bigint,
          format('nothing_commits_after_%s_steps_of_an_abort_by_%s_in_version_%s', steps, cause, version))
  FROM unnest('{successor,crs2_successor,own_init,own_abort,timeout}'::text[]) cause,
       generate_series(1, 2) steps, generate_series(1, 2) version;

SELECT pg_temp.opened('a') AS a \gset
SELECT is(pg_temp.said(pg_temp.init_step('(a,,)')), 'more', 'a_successor_begins_to_abort');
SELECT pg_temp.take_over() \g /dev/null
SELECT is(ARRAY[pg_temp.said(pg_temp.end_step(:'a', false, 1)), pg_temp.said(pg_temp.end_step(:'a', false, 2)),
                pg_temp.said(pg_temp.init_step(:'a'))], '{producer_fenced,producer_fenced,producer_fenced}',
          'the_old_producer_cannot_recover_by_an_abort_or_an_epoch_bump');
SELECT is((pg_temp.init_step('(a,,)')).producer_epoch, 1::bigint, 'the_successor_gets_the_next_epoch');

SELECT pg_temp.opened('b') AS b \gset
SELECT is(ARRAY(SELECT coalesce((pg_temp.init_step(:'b')).producer_epoch, -1) FROM generate_series(1, 4)), '{-1,-1,1,1}',
          'a_producer_that_bumps_its_own_epoch_may_continue_and_retry');

SELECT pg_temp.opened('c') AS c \gset
SELECT is(pg_temp.said(pg_temp.end_step(:'c', true)), 'more', 'a_commit_of_version_2_is_interrupted');
SELECT is(pg_temp.said(pg_temp.end_step(:'c', false)), 'transaction_not_abortable', 'it_cannot_become_an_abort');
SELECT pg_temp.take_over() \g /dev/null
SELECT is(pg_temp.put(:'c', 3), 'fenced', 'a_late_batch_begins_no_transaction');
SELECT is(ARRAY(SELECT (SELECT a.state || a.producer_epoch FROM pg_temp.end_step(:'c', true) a WHERE n > 0)
                  FROM generate_series(1, 2) n), '{committed1,committed1}', 'retries_return_the_outcome_and_the_next_epoch');
SELECT is(pg_temp.committed('c'), 3::bigint, 'exactly_the_records_of_the_transaction_are_committed');

SELECT pg_temp.start('d') AS d \gset
SELECT begin_next_transaction('d', (:'d'::pg_temp.client).producer, 0, 1), pg_temp.end_step(:'d', true) \g /dev/null
UPDATE transaction_states SET begun_at = begun_at - interval '2 minutes';
SELECT clean_transactions() \g /dev/null
SELECT is(pg_temp.said(pg_temp.end_step(:'d', true)), 'committed', 'cleanup_keeps_the_outcome_that_a_retry_needs');

-- Epoch exhaustion: the client's epoch is set ahead.
CREATE FUNCTION pg_temp.at_last_epoch(_id text) RETURNS pg_temp.client LANGUAGE plpgsql AS $$
DECLARE
  _c pg_temp.client := pg_temp.start(_id);
BEGIN
  UPDATE producers SET session_epoch = 32766 WHERE transactional_id = _id;
  _c.epoch := 32766;
  PERFORM pg_temp.put(_c, 0);
  RETURN _c;
END
$$;
CREATE FUNCTION pg_temp.bump(_path text, _c pg_temp.client) RETURNS pg_temp.client LANGUAGE sql AS $$
  SELECT pg_temp.next(_c.id, CASE _path WHEN 'successor' THEN pg_temp.init_step((_c.id, NULL, NULL)::pg_temp.client)
                                        WHEN 'init' THEN pg_temp.init_step(_c)
                                        ELSE pg_temp.end_step(_c, _path = 'commit') END)
$$;
CREATE FUNCTION pg_temp.rollover(_path text) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
  _old pg_temp.client := pg_temp.at_last_epoch(_path);
  _new pg_temp.client;
BEGIN
  UPDATE transaction_states SET deadline = now() WHERE transactional_id = _path AND _path = 'timeout';
  _new := pg_temp.bump(_path, _old);
  RETURN NEXT ok(_new.producer <> _old.producer AND _new.producer >= 0 AND _new.epoch = 0, _path || '_gives_a_new_producer_id');
  IF _path <> 'successor' THEN
    RETURN NEXT is(pg_temp.bump(_path, _old), _new, _path || '_may_be_retried_with_the_old_one');
  END IF;
  RETURN NEXT is(ARRAY[pg_temp.put(_old, 1), pg_temp.put((_path, _old.producer, 0)::pg_temp.client, 1), pg_temp.put(_new, 0),
                       pg_temp.put(_new, 0)], '{no_transaction,no_transaction,appended,duplicate}',
                 _path || '_leaves_only_the_new_one_able_to_write');
  RETURN NEXT is(ARRAY[pg_temp.said(pg_temp.init_step((_path, _old.producer, 0)::pg_temp.client)),
                       pg_temp.said(pg_temp.init_step((_path, _new.producer, 32766)::pg_temp.client))],
                 '{producer_not_found,producer_fenced}', _path || '_accepts_no_mix_of_old_and_new');
  RETURN NEXT is(ARRAY[(SELECT (_path, d.producer, d.epoch)::pg_temp.client FROM describe_transactional_ids(ARRAY[_path]) d),
                       (SELECT (_path, l.producer, l.epoch)::pg_temp.client FROM list_transactional_ids(NULL, ARRAY[_new.producer], NULL) l),
                       (SELECT (_path, p.producer, p.epoch)::pg_temp.client
                          FROM topic_definition('t') d, partition_producers(d.log_id, 0) p WHERE p.producer = _new.producer)],
                 ARRAY[_new, _new, _new], _path || '_shows_the_new_one_to_administrators');
END
$$;
SELECT pg_temp.rollover(path) FROM unnest('{successor,init,commit,abort,timeout}'::text[]) path;

UPDATE producers SET producer_epoch = 2147483647 WHERE transactional_id = 'a';
SELECT is((pg_temp.start('a')).epoch, 2::bigint, 'the_32_bit_epoch_of_crs2_does_not_limit_other_protocols');
SELECT is(pg_temp.error_of($$SELECT pg_temp.init('a')$$) ->> 'code', 'producer_rejected', 'the_32_bit_epoch_still_limits_crs2');
SELECT is(ARRAY[producer_number('producer 4611686018427387903'), producer_number('producer 9999999999999999999')],
          '{4611686018427387903,NULL}', 'an_idempotent_producer_id_may_have_19_digits');
SELECT * FROM finish();
ROLLBACK;
