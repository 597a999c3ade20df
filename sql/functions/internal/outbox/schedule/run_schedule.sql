-- run_schedule: inserts the latest due run of a schedule into the outbox, and advances the schedule past it.
--
-- Arguments: _schedule  a locked row that is due. If its next_run_at is later than _now, wake_schedules() has made it due.
-- Returns:   whether a record was published.
-- Errors:    none. An error is stored in the row, which is retried a minute later.
-- Tables:    schedule_definitions (written), and as schedule_topic() and enqueue_records().
--
-- Earlier due runs are counted as missed, at most a week of them in one call. The broker logs the warnings.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_schedule(_schedule pgcursus_internal.schedule_definitions, _now timestamptz)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _until   CONSTANT timestamptz := least(_now, _schedule.next_run_at + interval '168 hours');
  _topic   topic_definitions;
  _cron    cron_fields;
  _missed  bigint;
  _run_at  timestamptz;
  _next_at timestamptz;
  _id      bigint;
BEGIN
  _cron := parse_cron(_schedule.cron);
  IF _schedule.next_run_at > _now THEN
    _next_at := next_cron_run(_cron, _schedule.time_zone, _now);
    IF _next_at = _schedule.last_run_at THEN  -- it was published early
      _next_at := next_cron_run(_cron, _schedule.time_zone, _next_at);
    END IF;
    UPDATE schedule_definitions s SET (next_run_at, due_at, error) = (_next_at, _next_at, NULL) WHERE s.name = _schedule.name;
    RAISE WARNING 'the clock was set back: schedule "%" runs next at %', _schedule.name, _next_at USING ERRCODE = '01PC2';
    RETURN false;
  END IF;

  _topic := schedule_topic(_schedule);
  SELECT count(*), coalesce(max(r), _schedule.next_run_at) INTO _missed, _run_at
    FROM cron_runs(_cron, _schedule.time_zone, _schedule.next_run_at, _until) r;
  _next_at := next_cron_run(_cron, _schedule.time_zone, _until);
  IF _next_at <= _now THEN
    _missed := _missed + 1;
  ELSE
    _id := (enqueue_records(
      _topic, ARRAY[_schedule.key], ARRAY[_schedule.payload], _partition => NULL, _event_types => ARRAY[_schedule.event_type],
      _metadata => NULL, _created_at => NULL, _headers => ARRAY[run_headers(_schedule, _run_at)], _idempotency_keys => NULL))[1];
  END IF;
  UPDATE schedule_definitions s
     SET next_run_at = _next_at, due_at = greatest(_next_at, s.due_at),  -- never below the floor in delivery_progress
         planned_at = _now, missed_runs = s.missed_runs + _missed, error = NULL,
         last_run_at = CASE WHEN _id IS NULL THEN s.last_run_at ELSE _run_at END, last_id = coalesce(_id, s.last_id)
   WHERE s.name = _schedule.name;
  IF _missed > 0 THEN
    RAISE WARNING 'schedule "%" missed % runs, starting at %', _schedule.name, _missed, _schedule.next_run_at
      USING ERRCODE = '01PC2';
  END IF;
  RETURN _id IS NOT NULL;
EXCEPTION WHEN OTHERS THEN
  UPDATE schedule_definitions s
     SET due_at = _now + interval '1 minute', planned_at = _now, error = SQLERRM
   WHERE s.name = _schedule.name;
  IF _schedule.error IS DISTINCT FROM SQLERRM THEN
    RAISE WARNING 'schedule "%" cannot publish: %', _schedule.name, SQLERRM USING ERRCODE = '01PC2';
  END IF;
  RETURN false;
END
$$;
