-- schedule_as: implements schedule() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.schedule_as(
  _ticket text, _name text, _topic text, _cron text, _time_zone text, _payload bytea, _key bytea, _headers jsonb,
  _event_type text)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _caller CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _found  CONSTANT pgcursus_internal.topic_definitions := publishable_topic(_caller, _topic, NULL);
  _fields CONSTANT pgcursus_internal.cron_fields := parse_cron(_cron);
  _limit  CONSTANT bigint := (SELECT nullif(l.max_schedules, 0) FROM broker_limits l);
  _old    pgcursus_internal.schedule_definitions;
  _new    pgcursus_internal.schedule_definitions;
  _now    pg_catalog.timestamptz;
BEGIN
  -- A call that changes nothing, as in every deployment, takes no lock.
  SELECT s.* INTO _old
    FROM schedule_definitions s
   WHERE s.name = _name AND s.error IS NULL
     AND (s.topic_id, s.cron, s.time_zone, s.key, s.payload, s.event_type, s.headers, s.roles)
         IS NOT DISTINCT FROM (_found.topic_id, _cron, _time_zone, _key, _payload, _event_type, _headers, _caller.roles);
  IF FOUND THEN
    PERFORM force_synchronous_commit();
    RETURN _old.next_run_at;
  END IF;

  SELECT _name, _key, _payload, _event_type, _headers INTO _new.name, _new.key, _new.payload, _new.event_type, _new.headers;
  PERFORM check_schedule(_new, _found), check_time_zone(_time_zone);
  PERFORM FROM topic_definitions t WHERE t.topic_id = _found.topic_id FOR KEY SHARE;  -- delete_topic() also locks it first
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = format('topic "%s" was deleted concurrently', _topic), HINT = 'Retry the transaction.';
  END IF;
  _old := lock_schedule(_caller, _name);
  _now := clock_timestamp();
  IF _old.name IS NULL AND (SELECT count(*) FROM schedule_definitions) >= _limit THEN
    RAISE EXCEPTION USING ERRCODE = 'configuration_limit_exceeded',
      MESSAGE = format('cannot create schedule "%s": the limit of %s schedules is reached', _name, _limit),
      HINT = 'Remove schedules with unschedule(), or raise the broker setting max_schedules.';
  END IF;

  -- A run that is already due stays due. After a clock was set back, last_run_at can be in the future; see wake_schedules().
  _new.planned_at := greatest(_now, _old.last_run_at);
  _new.next_run_at := CASE WHEN _old.next_run_at <= _now THEN _old.next_run_at
                           ELSE next_cron_run(_fields, _time_zone, _new.planned_at) END;
  INSERT INTO schedule_definitions (
    name, topic_id, cron, time_zone, key, payload, event_type, headers, roles, next_run_at, due_at, planned_at)
  VALUES (_name, _found.topic_id, _cron, _time_zone, _key, _payload, _event_type, _headers, _caller.roles,
          _new.next_run_at, _new.next_run_at, _new.planned_at)
      ON CONFLICT (name) DO UPDATE
     SET (topic_id, cron, time_zone, key, payload, event_type, headers, roles, next_run_at, due_at, planned_at, error) =
         (excluded.topic_id, excluded.cron, excluded.time_zone, excluded.key, excluded.payload, excluded.event_type,
          excluded.headers, excluded.roles, excluded.next_run_at, excluded.due_at, excluded.planned_at, NULL);
  PERFORM audit(CASE WHEN _old.name IS NULL THEN 'create_schedule' ELSE 'alter_schedule' END, 'schedule', _name,
                jsonb_build_object('topic', _topic, 'cron', _cron, 'time_zone', _time_zone));
  PERFORM count_delayed_records(_found.log_id, 0, _new.next_run_at);
  RETURN _new.next_run_at;
END
$$;
