-- run_stand_in: does the work of one call of maintain() for the holder of the lease, and renews the lease.
--
-- Arguments: _lease  from stand_in_lease(). The caller holds the relay's advisory lock, and has written nothing.
-- Returns:   as maintain().
-- Errors:    none.
-- Tables:    outbox_relay_idle, housekeeping_settings (read), and as the functions it calls.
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
  _old       CONSTANT stand_in_leases := _lease;
  _is_idle   boolean := coalesce(pg_sequence_last_value('outbox_relay_idle') = 1, false);
  _due_at    timestamptz;  -- of the most overdue other step
  _ran_task  boolean := false;
  _horizon   commit_horizon;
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
      relayed := _step.relayed;
      warning := _step.warning;
      _lease := _step.lease;
      -- A notification may be for a delayed record. If records were appended, their commit comes first.
      IF _is_idle AND _lease.deliver_at > _now THEN
        _horizon := (delivery_position()).horizon;
        IF EXISTS (SELECT FROM uncounted_delayed_changes(_horizon, 1)) THEN
          _lease.deliver_at := CASE WHEN relayed > 0 THEN clock_timestamp() ELSE _now END;
        END IF;
      END IF;
      IF _lease.deliver_at <= _now THEN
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

  _lease := measure_publishing(_lease, _now);
  _is_idle := coalesce(pg_sequence_last_value('outbox_relay_idle') = 1, false);
  IF _lease IS DISTINCT FROM _old OR _lease.expires_at < _now + interval '4 s' THEN
    PERFORM renew_stand_in_lease(_lease, interval '5 s');
  END IF;

  IF _old.skips_poll OR _old.unnotified_topics IS NOT NULL OR _lease.has_backlog THEN
    wait := interval '0';
  ELSIF _is_idle THEN
    wait := interval '2.1 s';  -- for lost notifications. The call for choose_stand_in_task() usually comes first
  ELSIF _lease.published_at < _now - interval '3 s' THEN
    wait := interval '100 ms';  -- the relay cannot go idle, because of an open transaction or max_prepared_transactions
  ELSE  -- as in a broker, the interval is halved while waiting gains little batching
    SELECT least(s.outbox_poll_interval_ms, 2000) * interval '1 ms' / CASE WHEN relayed <= 4 THEN 2 ELSE 1 END INTO wait
      FROM housekeeping_settings s;
  END IF;
  _due_at := least(greatest(least(_now + wait, _lease.deliver_at), _lease.poll_at), _lease.held_at, _lease.check_at, _lease.task_at);
  wait := CASE WHEN _lease.unnotified_topics IS NULL THEN greatest(_due_at - clock_timestamp(), interval '0') ELSE interval '0' END;
END
$$;
