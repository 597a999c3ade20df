-- unschedule_as: implements unschedule() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.unschedule_as(_ticket text, _name text)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _schedule CONSTANT pgcursus_internal.schedule_definitions := lock_schedule(verified_caller(_ticket), _name);
BEGIN
  IF _schedule.name IS NULL THEN
    PERFORM force_synchronous_commit();
    RETURN false;
  END IF;
  DELETE FROM schedule_definitions s WHERE s.name = _name;
  PERFORM audit('delete_schedule', 'schedule', _name, jsonb_build_object('topic', t.name))
     FROM topic_definitions t
    WHERE t.topic_id = _schedule.topic_id;
  RETURN true;
END
$$;
