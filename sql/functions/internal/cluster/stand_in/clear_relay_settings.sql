-- clear_relay_settings: clears the custom settings that the steps of maintain() read, which its caller can forge.
--
-- A pooler passes the session to other clients, so maintain() also leaves none behind. run_stand_in_task() does the
-- same for the state of a housekeeping task.
CREATE OR REPLACE FUNCTION pgcursus_internal.clear_relay_settings()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _name text;
BEGIN
  FOREACH _name IN ARRAY ARRAY['pgcursus.outbox_snapshot', 'pgcursus.log_epoch', 'pgcursus.busy_partition',
                               'pgcursus.standby_is_missing', 'pgcursus.ends_soon', 'pgcursus.relay_notified',
                               'pgcursus.delayed_counts']
  LOOP
    IF current_setting(_name, true) <> '' THEN
      PERFORM set_config(_name, '', false);
    END IF;
  END LOOP;
END
$$;
