-- queue_worker_settle: applies an outcome of acknowledge_records() to all receipts of a broker's client, or to none.
--
-- Arguments: _group, _topic  the names for which the broker has authorized the client;
--            _duration_ms    the new lease for extend, or the delay for retry;
--            _error          why the attempt failed.
-- Errors:    PC001 invalid_receipt {receipt, group, topic}, also for a receipt of another group or topic;
--            lease_lost {partition, offsets}; and as acknowledge_records().
-- Tables:    group_definitions, topic_definitions (read), and as acknowledge_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_worker_settle(
  _group text, _topic text, _receipts text[], _outcome text, _duration_ms bigint, _error text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _group_id bigint;
  _log_id   bigint;
  _batch    pg_catalog.record;
BEGIN
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
  PERFORM set_config('pgcursus.ends_soon', 'on', true);
  SELECT g.group_id INTO _group_id
    FROM group_definitions g
   WHERE g.name = _group AND g.registered AND g.selector = 'queue';
  SELECT t.log_id INTO _log_id FROM topic_definitions t WHERE t.name = _topic;
  FOR _batch IN SELECT b.* FROM receipt_batches(_receipts) b LOOP
    IF (_batch.group_id = _group_id AND _batch.log_id = _log_id) IS NOT TRUE THEN
      PERFORM raise_error('invalid_receipt',
                          jsonb_build_object('receipt', left(_batch.receipt, 100), 'group', _group, 'topic', _topic));
    END IF;
    IF NOT acknowledge_records(_group_id, _log_id, _batch.partition, _batch.holder, _batch.offsets, _batch.offsets,
                               array_fill(_outcome, ARRAY[_batch.records]), _duration_ms, _error) THEN
      PERFORM raise_error('lease_lost', jsonb_build_object('partition', _batch.partition,
                                                           'offsets', array_to_string(_batch.offsets[:10], ', ')));
    END IF;
  END LOOP;
  IF _outcome IN ('release', 'retry') THEN
    PERFORM notify_brokers('control', 'group ' || _group);  -- wake waiting consumers
  END IF;
END
$$;
