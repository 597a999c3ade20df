-- The database of cost/hot_calls.py, and the workloads that age and fill it. They use only the functions that
-- applications and brokers call. Each queue has the name of its topic.
SET search_path = pgcursus_internal, pgcursus, public;

-- ---- steps of the workloads, which also prepare the measured calls

CREATE FUNCTION public.log(_topic text) RETURNS bigint LANGUAGE plpgsql STABLE AS $$
BEGIN
  RETURN (SELECT t.log_id FROM topic_definitions t WHERE t.name = _topic);
END
$$;

CREATE FUNCTION public.unique_name() RETURNS text LANGUAGE sql AS 'SELECT gen_random_uuid()::text';

CREATE FUNCTION public.crs2_member() RETURNS text LANGUAGE sql AS $$
  SELECT m.member_id FROM group_members m WHERE m.member_id LIKE 'crs2%'
$$;

CREATE PROCEDURE public.relay() LANGUAGE plpgsql AS $$
BEGIN
  WHILE (deliver_due_records()).record_count > 0 LOOP
    COMMIT;
  END LOOP;
  COMMIT;
  WHILE (SELECT bool_or(r.more) FROM relay_outbox_records() r) LOOP
    COMMIT;
  END LOOP;
  COMMIT;
END
$$;

CREATE PROCEDURE public.add_job(_topic text, INOUT id bigint DEFAULT NULL) LANGUAGE plpgsql AS $$
BEGIN
  id := publish(_topic, 'hot 0'::text, 'job'::text);
  COMMIT;
  CALL relay();
END
$$;

CREATE PROCEDURE public.add_jobs(_topic text, _count int, _key text DEFAULT NULL) LANGUAGE plpgsql AS $$
BEGIN
  PERFORM publish_batch(_topic, array_agg(coalesce(_key, 'hot ' || n % 25)), array_agg(repeat('x', 100)))
     FROM generate_series(1, _count) n;
  COMMIT;
  CALL relay();
END
$$;

CREATE PROCEDURE public.finish_jobs(_queue text) LANGUAGE plpgsql AS $$
BEGIN
  LOOP
    PERFORM acknowledge(VARIADIC array_agg(receipt)) FROM take(_queue, _queue, 100, '1 hour') HAVING count(*) > 0;
    EXIT WHEN NOT FOUND;
    COMMIT;
  END LOOP;
END
$$;

-- Opens a Kafka transaction with one record and one offset.
CREATE FUNCTION public.open_kafka_transaction(_id text, OUT producer bigint, OUT epoch bigint) LANGUAGE plpgsql AS $$
BEGIN
  SELECT p.producer_id, p.producer_epoch INTO producer, epoch
    FROM init_producer_epoch(_id, NULL, NULL, 900000, 100000, 200) p;
  ASSERT (append_in_transactions(ARRAY[transactional_batch(_id, producer, epoch)]))[1].status = 'appended';
  ASSERT (add_transaction_offsets(_id, producer, epoch, true, 'transactional', NULL, NULL, true, ARRAY[log('records')],
                                  '{0}', '{1}', NULL, NULL, 10, 200)).error_code IS NULL;
END
$$;

CREATE FUNCTION public.batch(_fields jsonb DEFAULT '{}') RETURNS append_request LANGUAGE sql AS $$
  SELECT jsonb_populate_record(NULL::append_request, jsonb_build_object('log_id', log('records')) || '{
    "partition": 0, "record_count": 1, "byte_count": 1, "payloads": ["v"], "timestamps": [1], "idempotent": false,
    "require_isr": true, "min_insync": 1, "is_strict": false, "is_kafka_batch": true, "follows_failure": false}' || _fields)
$$;

-- append_many() of a new producer's first batch, and another one.
CREATE FUNCTION public.append_run_of_two(_producer text) RETURNS SETOF append_result LANGUAGE plpgsql AS $$
BEGIN
  RETURN QUERY SELECT * FROM append_many(
    ARRAY[batch(jsonb_build_object('producer_id', _producer) || '{"run_number": 1, "offset_delta": 0, "run_bytes": 1,
                "idempotent": true, "producer_epoch": 1, "first_sequence": 1, "last_sequence": 1}'),
          batch('{"run_number": 1, "offset_delta": 1, "run_bytes": 2}')],
    ARRAY[ROW(log('records'), NULL, 0, false, true, 1, 1, '{1}')::append_run]);
END
$$;

CREATE FUNCTION public.transactional_batch(_id text, _producer bigint, _epoch bigint) RETURNS append_request
LANGUAGE sql AS $$
  SELECT batch(jsonb_build_object('transactional_id', _id, 'producer_id', _producer, 'producer_epoch', _epoch,
                                  'first_sequence', 1, 'last_sequence', 1, 'idempotent', true, 'may_begin', true))
$$;

-- Opens a CRS2 transaction with one record and one event.
CREATE FUNCTION public.open_crs2_transaction(_id text, OUT producer text, OUT epoch bigint) LANGUAGE plpgsql AS $$
BEGIN
  SELECT p.producer_id, p.producer_epoch INTO producer, epoch FROM init_producer_id(_id, 100000, 200) p;
  PERFORM begin_transaction(_id, producer, epoch, 900000);
  ASSERT (append_transactional(log('records'), NULL, 0, 1, _id, producer, epoch, 0, '{1}', '{v}', NULL, NULL, NULL, NULL,
                               NULL)).status = 'appended';
  ASSERT (append_transactional(log('events'), NULL, 0, 1, _id, producer, epoch, 0, '{2}', '{v}', '{reserved}', '{changed}',
                               '{1}', ARRAY[stream_version(log('events'), 'reserved') + 1], '{""}', _is_event => true)).status = 'appended';
END
$$;

CREATE FUNCTION public.open_srwv_transaction(OUT id text) LANGUAGE plpgsql AS $$
BEGIN
  id := begin_srwv_transaction('producer', 900000);
  PERFORM add_srwv_transaction_write(id, log('records'), 0, NULL, 'v', 10, 1000);
END
$$;

CREATE FUNCTION public.handle(log_record) RETURNS void LANGUAGE sql AS '';

CREATE PROCEDURE public.run_housekeeping() LANGUAGE plpgsql AS $$
DECLARE
  _task text;
BEGIN
  PERFORM advance_clock('2 ms');  -- more than the times to live
  COMMIT;
  FOREACH _task IN ARRAY ARRAY(SELECT t.name FROM housekeeping_tasks() t) LOOP
    WHILE (run_housekeeping_task(_task)).more LOOP
      COMMIT;
    END LOOP;
    COMMIT;
  END LOOP;
END
$$;

-- ---- the young database

CREATE PROCEDURE public.create_objects() LANGUAGE plpgsql AS $$
DECLARE
  _step regproc;
BEGIN
  PERFORM check_log_epoch();
  PERFORM create_topic(t, 1) FROM unnest('{records,plain,ordered,keyed,limited,shared,trimmed,other}'::text[]) t;
  PERFORM create_topic(t, 1, '{"event_sourcing": true}') FROM unnest('{events,other_events}'::text[]) t;
  PERFORM configure_queue(q, topic => q, lease => '1 hour', ordered => q = 'ordered', max_running => CASE q WHEN 'limited' THEN 1000 END)
     FROM unnest('{plain,ordered,keyed,limited,shared,trimmed,other}'::text[]) q;
  PERFORM configure_queue('keyed', max_running_per_key => 2, history => '1 day');
  PERFORM configure_queue(q, history => '1 ms') FROM unnest('{limited,shared}'::text[]) q;
  PERFORM create_bucket('bucket'), create_bucket('expiring', ttl => '1 ms'), create_bucket('other');
  PERFORM create_object_store('store'), create_object_store('other');
  PERFORM join_group('crs2', 'crs2', 'records', 3600000);
  PERFORM classic_group_join_member('classic', '', 'member', NULL, '', '', 3600000, 3600000, 'kafka', 'consumer',
                                    '{range}', '{x}', '{records}', false, true, 0);
  PERFORM classic_group_sync_member('classic', 'member', NULL, 1, NULL, NULL, '{member}', '{x}');
  -- A member gets the session timeout that its group has when it joins.
  PERFORM set_group_configs('consumer', '{"consumer.session.timeout.ms": "3600000"}', false, false);
  PERFORM set_group_configs('shared', '{"share.session.timeout.ms": "3600000"}', false, false);
  PERFORM consumer_group_heartbeat('consumer', 'member', 0, NULL, NULL, '', '', 3600000, '{records}', NULL, NULL, '{}', '{}',
                                   0, NULL);
  PERFORM share_member_heartbeat('shared', 'member', 0, '{shared}', NULL, NULL, NULL, false);
  PERFORM store_housekeeping_settings('{"consumer_session_timeout_ms": 3600000, "idempotency_key_ttl_ms": 1}');
  -- These steps delete their rows at once, so that the result does not depend on when a minute has passed.
  FOREACH _step IN ARRAY '{clean_transactions,expire_buckets,remove_objects,trim_buckets}'::regproc[] LOOP
    ASSERT pg_get_functiondef(_step) LIKE '%''1 minute''%';
    EXECUTE replace(pg_get_functiondef(_step), '''1 minute''', '''0''');
  END LOOP;
END
$$;

-- Adds what the calls read, and the jobs that stay in each queue: one with a long lease, and one in a long backoff.
CREATE PROCEDURE public.add_first_rows() LANGUAGE plpgsql AS $$
DECLARE
  _queue text;
BEGIN
  PERFORM publish_now('records', 'key'::text, '{}'::text), kv_put('bucket', 'key', 'v'::text), object_put('store', 'name', 'v');
  PERFORM append_stream('events', 'short'::text, 1, 'created', 'v'::text), schedule('yearly', 'other', '0 0 29 2 *');
  PERFORM publish('plain', 'later'::text, 'job'::text, deliver_at => now() + interval '1 day');
  FOREACH _queue IN ARRAY '{plain,ordered,keyed,limited,shared}'::text[] LOOP
    CALL add_jobs(_queue, 1, 'running');
    PERFORM take(_queue, _queue);
    CALL add_jobs(_queue, 1, 'stuck');
    PERFORM retry(receipt, '1 hour') FROM take(_queue, _queue);
    CALL add_jobs(_queue, 1, 'dead');
    PERFORM reject(receipt) FROM take(_queue, _queue);
    COMMIT;
  END LOOP;
  CALL add_jobs('ordered', 1, 'stuck');
  CALL serve_other_clients();
END
$$;

-- ---- ageing

-- Publishes _count jobs. Some are delayed, have an idempotency key, or are cancelled while delayed or waiting.
CREATE PROCEDURE public.add_mixed_jobs(_queue text, _count int) LANGUAGE plpgsql AS $$
DECLARE
  _few CONSTANT int := _count / 50;
  _ids bigint[];
BEGIN
  PERFORM publish(_queue, 'hot 1'::text, 'job'::text, deliver_at => clock_timestamp() + interval '1 ms',
                  idempotency_key => unique_name())
     FROM generate_series(1, 5 * _few);
  _ids := ARRAY(SELECT publish(_queue, 'hot 2'::text, 'job'::text, deliver_at => now() + interval '1 hour')
                  FROM generate_series(1, 2 * _few));
  COMMIT;
  PERFORM advance_clock('2 ms');
  PERFORM cancel_delayed(_queue, id) FROM unnest(_ids) id;
  _ids := ARRAY(SELECT publish(_queue, 'hot 3'::text, 'job'::text) FROM generate_series(1, _few));
  CALL add_jobs(_queue, _count - 8 * _few);
  PERFORM cancel_job(_queue, _queue, id) FROM unnest(_ids) id;
  COMMIT;
END
$$;

-- Works until no job is available. Some jobs are retried, released, rejected, or cancelled in a long backoff.
CREATE PROCEDURE public.work_as_sql_worker(_queue text) LANGUAGE plpgsql AS $$
DECLARE
  _jobs     queued_record[];
  _released bigint[] := '{}';  -- a release does not count as a delivery
BEGIN
  LOOP
    _jobs := ARRAY(SELECT j FROM take(_queue, _queue, 64, concurrent => true) j);
    EXIT WHEN _jobs = '{}';
    COMMIT;
    PERFORM CASE WHEN j.delivery > 1 THEN acknowledge(j.receipt)
                 WHEN j.offset % 25 = 1 THEN retry(j.receipt, '1 ms')
                 WHEN j.offset % 100 = 2 AND j.offset <> ALL (_released) THEN release(j.receipt)
                 WHEN j.offset % 100 = 3 THEN reject(j.receipt)
                 WHEN j.offset % 100 = 4 THEN retry(j.receipt, '1 hour')
                 ELSE acknowledge(j.receipt) END
       FROM unnest(_jobs) j;
    PERFORM advance_clock('1 ms');  -- the short backoff
    _released := _released || ARRAY(SELECT j.offset FROM unnest(_jobs) j WHERE j.offset % 100 = 2);
    COMMIT;
    PERFORM cancel_job(_queue, _queue, j.id) FROM unnest(_jobs) j WHERE j.delivery = 1 AND j.offset % 100 = 4;
    COMMIT;
  END LOOP;
END
$$;

CREATE PROCEDURE public.work_as_share_consumer() LANGUAGE plpgsql AS $$
DECLARE
  _log CONSTANT bigint := log('shared');
BEGIN
  LOOP
    PERFORM share_member_acknowledge(
              'shared', 'member', array_agg(_log), array_agg(0), array_agg(o ORDER BY o), array_agg(o ORDER BY o),
              array_agg(CASE WHEN a.delivery_count > 1 THEN 'accept' WHEN o % 25 = 1 THEN 'fail'
                             WHEN o % 100 = 3 THEN 'reject' ELSE 'accept' END ORDER BY o))
       FROM share_member_acquire('shared', 'member', ARRAY[_log], '{0}', 5, 1000000, false, 0) a,
            generate_series(a.first_offset, a.last_offset) o
     HAVING count(*) > 0;
    EXIT WHEN NOT FOUND;
    COMMIT;
  END LOOP;
END
$$;

-- One of each request that replaces or deletes a row outside the queues.
CREATE PROCEDURE public.serve_other_clients() LANGUAGE plpgsql AS $$
DECLARE
  _log  CONSTANT bigint := log('records');
  _end  CONSTANT bigint := partition_end(_log, 0);
  _name CONSTANT text := unique_name();
BEGIN
  PERFORM record_heartbeats(array_agg(m.group_id), array_agg(m.member_id), array_agg(0)) FROM group_members m;
  PERFORM commit_offsets('crs2', 'records', crs2_member(), 1, NULL, '{0}', ARRAY[_end]);
  PERFORM commit_group_offsets('classic', 'member', 1, false, ARRAY[_log], '{0}', ARRAY[_end], NULL, NULL);
  PERFORM consume('sql', 'records');
  PERFORM end_transaction_and_bump('kafka', t.producer, t.epoch, true, NULL, 200) FROM open_kafka_transaction('kafka') t;
  PERFORM end_transaction('crs2', t.producer, t.epoch, true, NULL, 200) FROM open_crs2_transaction('crs2') t;
  PERFORM commit_srwv_transaction(open_srwv_transaction(), NULL, 1);
  PERFORM store_snapshot(log('events'), 'reserved', stream_version(log('events'), 'reserved'), 'state');
  PERFORM kv_put('bucket', 'key', 'v'::text), kv_put('expiring', unique_name(), 'v'::text);
  PERFORM object_put('store', _name, 'v'), object_put('store', _name, 'v'), object_delete('store', _name);
  PERFORM clean_transactions();
END
$$;

-- 1,000 jobs, the requests of other clients, and housekeeping.
CREATE PROCEDURE public.age() LANGUAGE plpgsql AS $$
BEGIN
  CALL add_mixed_jobs('plain', 600);
  CALL work_as_sql_worker('plain');
  CALL add_jobs('ordered', 1, 'stuck');
  CALL add_mixed_jobs('ordered', 150);
  CALL work_as_sql_worker('ordered');
  CALL add_mixed_jobs('keyed', 100);
  CALL work_as_sql_worker('keyed');
  CALL add_mixed_jobs('limited', 100);
  CALL work_as_sql_worker('limited');
  CALL add_mixed_jobs('shared', 200);
  CALL work_as_share_consumer();
  CALL add_mixed_jobs('trimmed', 50);
  CALL work_as_sql_worker('trimmed');
  PERFORM trim_partitions(ARRAY[log('trimmed')], '{0}', ARRAY[partition_end(log('trimmed'), 0)]);
  FOR request IN 1 .. 30 LOOP
    CALL serve_other_clients();
    COMMIT;
  END LOOP;
  CALL run_housekeeping();
END
$$;

CREATE PROCEDURE public.finish_ageing() LANGUAGE plpgsql AS $$
BEGIN
  PERFORM advance_clock('1 ms');  -- the last short backoff
  CALL relay();
  -- The view jobs should list as many rows as in the young database.
  PERFORM cancel_job('ordered', 'ordered', j.id)
     FROM (SELECT id FROM jobs WHERE topic = 'ordered' AND key_text = 'stuck' AND state = 'waiting' ORDER BY id DESC OFFSET 2) j;
  COMMIT;
  CALL finish_jobs('plain');
  CALL finish_jobs('ordered');
  CALL finish_jobs('keyed');
  CALL finish_jobs('limited');
  CALL finish_jobs('shared');
END
$$;

-- ---- filling

-- Adds live rows that belong to other topics, groups, buckets and stores than those of the calls.
CREATE PROCEDURE public.fill() LANGUAGE plpgsql AS $$
BEGIN
  PERFORM publish('other', unique_name(), repeat('x', 1000), deliver_at => now() + interval '1 day')
     FROM generate_series(1, 1000);
  CALL add_jobs('other', 5000);
  PERFORM take('other', 'other', 1000, concurrent => true) FROM generate_series(1, 5);
  COMMIT;
  FOR i IN 1 .. 500 LOOP
    PERFORM append_stream('other_events', repeat(unique_name(), 5), 1, 'created', repeat('x', 1000));
    PERFORM kv_put('other', unique_name(), repeat('x', 1000)), object_put('other', repeat(unique_name(), 10), repeat('x', 1000)::bytea);
    PERFORM commit_group_offsets('other', NULL, NULL, true, ARRAY[log('other')], '{0}', ARRAY[i], NULL, ARRAY[repeat('x', 1000)]);
    PERFORM end_transaction_and_bump(id, t.producer, t.epoch, true, NULL, 200)
       FROM repeat(unique_name(), 5) id, open_kafka_transaction(id) t;
    COMMIT;
  END LOOP;
END
$$;
