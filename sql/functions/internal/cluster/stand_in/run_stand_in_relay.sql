-- run_stand_in_relay: runs one step of the outbox relay for maintain(), and schedules the next ones.
--
-- Arguments: lease; _step  poll, held, deliver or check, as the statements of broker/log/append/outbox_relay.c.
-- Returns:   lease  the new schedule; relayed  the number of records appended; warning  or NULL.
-- Errors:    none. A step that fails is rolled back, and retried a second later.
-- Tables:    as the functions it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_stand_in_relay(
  INOUT lease pgcursus_internal.stand_in_leases, _step text, OUT relayed int, OUT warning text)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now     CONSTANT timestamptz := clock_timestamp();
  _is_idle boolean := coalesce(pg_sequence_last_value('outbox_relay_idle') = 1, false);
  _results relay_result[];
  _result  record;
BEGIN
  relayed := 0;
  CASE _step
  WHEN 'poll' THEN
    _results := ARRAY(SELECT r FROM relay_outbox_records() r);
  WHEN 'held' THEN
    _results := ARRAY(SELECT r FROM relay_held_records(lease.held_log_id, lease.held_partition) r);
    lease.held_log_id := coalesce(_results[1].log_id, 0);
    lease.held_partition := coalesce(_results[1].partition, 0);
    lease.held_at := clock_timestamp() + CASE WHEN _results[1].is_held THEN interval '20 ms' WHEN _results[1].more THEN interval '0' END;
  WHEN 'deliver' THEN
    _result := deliver_due_records();
    lease.deliver_at := clock_timestamp() + _result.wait_us * interval '1 microsecond';
    IF lease.has_backlog THEN  -- due records are added slowly to an outbox that has a backlog
      lease.deliver_at := _now + interval '100 ms';
    ELSIF NOT _is_idle THEN  -- a polling relay is not notified of new delayed records
      lease.deliver_at := least(lease.deliver_at, _now + interval '100 ms');
    END IF;
    lease.has_backlog := lease.has_backlog OR _result.record_count > 0;
  WHEN 'check' THEN
    _result := check_outbox_delay();
    IF _result.was_missed THEN
      warning := 'found outbox records with transaction ids of another server; relaying them now';
      lease.has_backlog := true;
    END IF;
    IF _result.delay_us > 1000000 THEN  -- another relay may have held the record
      lease.held_at := coalesce(lease.held_at, _now);
    END IF;
    IF NOT _is_idle AND lease.busy_at <= _now - interval '1 s' THEN
      _is_idle := set_relay_idle(true, _is_stand_in => true);
      lease.deliver_at := _now;  -- see set_relay_idle()
    END IF;
    lease.check_at := _now + greatest((clock_timestamp() - _now) * 100,
                                      CASE WHEN _is_idle AND _result.delay_us = 0 THEN interval '15 s' ELSE interval '1 s' END);
  END CASE;

  IF _step = 'poll' THEN
    lease.has_backlog := coalesce(_results[1].more, false);
  END IF;
  IF cardinality(_results) > 0 THEN
    SELECT sum(r.record_count)::int AS record_count, bool_or(r.is_held) AS is_held,
           array_agg(r.topic) FILTER (WHERE r.record_count > 0) AS topics,
           string_agg(CASE WHEN r.dropped_count > 0
                           THEN format('dropped %s published records: topic "%s" was truncated or deleted', r.dropped_count, r.topic)
                           WHEN r.duplicate_count > 0
                           THEN format('dropped %s published records with duplicate idempotency keys', r.duplicate_count)
                           WHEN r.rejection IS NOT NULL
                           THEN format('published records for partition %s of topic "%s" remain in the outbox: %s',
                                       r.partition, r.topic, r.rejection) END, '; ') AS warning
      INTO _result
      FROM unnest(_results) r;
    warning := _result.warning;
    IF _result.is_held THEN
      lease.held_at := coalesce(lease.held_at, _now);
    END IF;
    IF current_setting('synchronous_standby_names') <> '' THEN
      lease.unnotified_topics := _result.topics;
    ELSE  -- the caller is usually a listener, so looking for one would only cost time
      PERFORM pg_notify(topic_channel(t), t) FROM unnest(_result.topics) t;
    END IF;
    relayed := _result.record_count;
  END IF;
EXCEPTION WHEN OTHERS OR query_canceled THEN
  warning := report_failed_step('outbox_' || _step, SQLSTATE, SQLERRM);
  CASE _step
  WHEN 'poll' THEN lease.poll_at := clock_timestamp() + interval '1 s';
  WHEN 'held' THEN lease.held_at := clock_timestamp() + interval '1 s';
  WHEN 'deliver' THEN lease.deliver_at := clock_timestamp() + interval '1 s';
  WHEN 'check' THEN lease.check_at := clock_timestamp() + interval '1 s';
  END CASE;
END
$$;
