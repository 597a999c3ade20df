-- check_remote_store: decides from a store's object "owner" whether a broker may change that store.
--
-- Arguments: _broker_id; _url, _address  its store, as an s3:// and as an HTTP URL;
--            _token  the contents of the object; NULL: it does not exist;
--            _missing  NULL, unless the broker has just looked for `keys`: the first that it did not find, or '';
--            _age_ms  the time since it asked for the object; _interval_ms, _delay_ms  its settings
--              remote_storage_check_interval_ms and remote_delete_delay_ms.
-- Returns:   state, reason, token  as advance_ownership(); keys  objects to look for before the next call, or NULL;
--            delay_ms  the installation's deletion delay.
-- Errors:    none.
-- Tables:    remote_store, broker_registrations (written), and as the functions it calls.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_remote_store(
  _broker_id text, _url text, _address text, _token text, _missing text, _age_ms bigint, _interval_ms bigint, _delay_ms bigint,
  OUT state text, OUT reason text, OUT token text, OUT keys text[], OUT delay_ms bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _asked_at CONSTANT pg_catalog.timestamptz := clock_timestamp() - bounded_interval(_age_ms);
  _store    pgcursus_internal.remote_store;
BEGIN
  PERFORM create_remote_store();
  UPDATE remote_store s SET delete_delay_ms = greatest(s.delete_delay_ms, _delay_ms) RETURNING s.* INTO _store;
  delay_ms := _store.delete_delay_ms;
  IF _store.url <> _url AND isfinite(_store.checked_at)
     AND (EXISTS (SELECT FROM remote_objects) OR array_position(live_remote_storage_urls(), _store.url) IS NOT NULL) THEN
    reason := format('the database uses the store %s', _store.url);
  ELSIF _store.changed_at BETWEEN _asked_at AND clock_timestamp() THEN
    state := 'waiting';  -- the object may have been written since the broker read it
    RETURN;
  ELSE
    SELECT a.* INTO state, reason, token
      FROM advance_ownership(_store, _url, _address, _token, _missing = '', _asked_at, bounded_interval(_interval_ms)) a;
  END IF;
  IF state = 'inspecting' AND _missing IS NULL THEN
    keys := objects_to_find(_is_claimed => _store.state = 'claiming');
    RETURN;
  ELSIF state = 'inspecting' THEN
    reason := format('the store lacks the object %s/%s', _address, _missing);
  END IF;
  state := CASE WHEN reason IS NULL THEN state ELSE 'foreign' END;
  UPDATE broker_registrations n SET remote_storage_problem = reason
   WHERE n.broker_id = _broker_id AND n.remote_storage_problem IS DISTINCT FROM reason;
END
$$;
