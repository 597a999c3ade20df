-- run_stand_in: does the work of one call of maintain() for the holder of the lease, and renews the lease.
--
-- Arguments: _lease  from stand_in_lease(). The caller holds the relay's advisory lock, and has written nothing.
-- Returns:   as maintain().
-- Errors:    none.
-- Tables:    outbox_relay_idle (written), housekeeping_settings (read), and as the functions it calls.
--
-- A call cannot tell whether a notification has caused it, so it polls the outbox first. If that writes nothing, the
-- most overdue other step follows. Otherwise that step gets the next call to itself, so neither starves the other.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_stand_in(
  _lease pgcursus_internal.stand_in_leases, OUT wait interval, OUT relayed int, OUT warning text)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _now       CONSTANT timestamptz := clock_timestamp();
  _record_id CONSTANT bigint := pg_sequence_last_value('outbox_records_id_seq');
  _old       CONSTANT stand_in_leases := _lease;
  _is_idle   boolean := coalesce(pg_sequence_last_value('outbox_relay_idle') = 1, false);
  _due_at    timestamptz;  -- of the most overdue other step
  _ran_task  boolean := false;
  _step      record;
BEGIN
  relayed := 0;
  _lease.skips_poll := false;
  -- A schedule's run must not notify the relay itself, because this commit may wait for a standby.
  PERFORM set_config('pgcursus.relay_notified', 'yes', true);
  IF _lease.unnotified_topics IS NOT NULL THEN  -- the previous call has committed, so the standbys have the records
    PERFORM notify_listeners(_lease.unnotified_topics);
    _lease.unnotified_topics := NULL;
    _lease.skips_poll := _old.skips_poll;
  ELSE
    IF NOT _old.skips_poll AND _lease.poll_at <= _now THEN
      _step := run_stand_in_relay(_lease, 'poll');
      SELECT _step.relayed, _step.warning INTO relayed, warning;
      _lease := _step.lease;
      -- A notification may be for a delayed record. If records were appended, their commit comes first.
      IF _is_idle AND relayed > 0 AND _lease.deliver_at > _now THEN
        _lease.deliver_at := _now + interval '20 ms';
      ELSIF _is_idle OR _lease.deliver_at <= _now THEN
        _step := run_stand_in_relay(_lease, 'deliver');
        warning := nullif(concat_ws('; ', warning, _step.warning), '');
        _lease := _step.lease;
      END IF;
    END IF;
    _due_at := least(_lease.held_at, _lease.check_at, _lease.task_at);
    IF pg_current_xact_id_if_assigned() IS NOT NULL THEN
      _lease.skips_poll := _due_at <= _now;
    ELSIF _due_at <= _now THEN
      _ran_task := _due_at = _lease.task_at;
      IF _ran_task THEN
        _step := run_stand_in_task(_lease);
      ELSE
        _step := run_stand_in_relay(_lease, CASE _due_at WHEN _lease.held_at THEN 'held' ELSE 'check' END);
        relayed := _step.relayed;
      END IF;
      warning := nullif(concat_ws('; ', warning, _step.warning), '');
      _lease := _step.lease;
    END IF;
  END IF;
  IF relayed = 0 AND NOT _ran_task THEN  -- as in a broker, nothing else waits for the WAL
    PERFORM set_config('synchronous_commit', 'off', true);
  END IF;

  _is_idle := coalesce(pg_sequence_last_value('outbox_relay_idle') = 1, false);
  IF _record_id IS DISTINCT FROM _lease.last_record_id THEN
    -- Above 20 records per second, publishers stop notifying. set_relay_idle() would make this commit asynchronous.
    IF _is_idle AND _record_id - _lease.last_record_id > 20 * least(extract(epoch FROM _now - _lease.published_at), 1) THEN
      PERFORM setval('outbox_relay_idle', 0);
      _is_idle := false;
      _lease.deliver_at := least(_lease.deliver_at, _now + interval '100 ms');
      _lease.check_at := least(_lease.check_at, _now + interval '1 s');
    END IF;
    _lease.last_record_id := _record_id;
    _lease.published_at := _now;
  END IF;
  IF _lease IS DISTINCT FROM _old OR _lease.expires_at < _now + interval '4 s' THEN
    PERFORM renew_stand_in_lease(_lease, interval '5 s');
  END IF;

  wait := CASE WHEN _old.skips_poll OR _old.unnotified_topics IS NOT NULL OR _lease.has_backlog THEN interval '0'
               WHEN _is_idle THEN interval '2 s'  -- for lost notifications
               -- The relay cannot go idle, because of an open transaction or max_prepared_transactions.
               WHEN _lease.published_at < _now - interval '2 s' THEN interval '100 ms'
               -- As in a broker, the interval is halved while waiting gains little batching.
               ELSE (SELECT least(s.outbox_poll_interval_ms, 2000) * interval '1 ms' / CASE WHEN relayed <= 4 THEN 2 ELSE 1 END
                       FROM housekeeping_settings s) END;
  _due_at := least(greatest(least(_now + wait, _lease.deliver_at), _lease.poll_at), _lease.held_at, _lease.check_at, _lease.task_at);
  wait := CASE WHEN _lease.unnotified_topics IS NULL THEN greatest(_due_at - clock_timestamp(), interval '0') ELSE interval '0' END;
END
$$;
