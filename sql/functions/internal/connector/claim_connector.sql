-- claim_connector: the first call of a step. It locks the connector that has waited longest, if one has work.
--
-- Returns:   milliseconds after which to try again: 0 if it locked a connector, NULL if none is running.
-- Tables:    connector_definitions (read), and as source_has_work() and sink_has_work().
--
-- It sets the timeout for the next statement, run_connector_step(). The commit does not wait for standbys: a step
-- acknowledges nothing, and one that a failover undoes is repeated as a whole.
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_connector()
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _connector pgcursus_internal.connector_definitions;
  _settings  pgcursus_internal.connector_settings;
  _wait_ms   bigint;
BEGIN
  PERFORM set_config('pgcursus.connector', '', true);
  FOR _connector IN SELECT c.* FROM connector_definitions c WHERE c.state = 'running' ORDER BY c.due_at LOOP
    -- No pause is as long as a day, so a later time means that the clock was set back.
    IF _connector.due_at BETWEEN clock_timestamp() AND clock_timestamp() + interval '1 day' THEN
      RETURN least(_wait_ms, greatest(1, ceil(extract(epoch FROM _connector.due_at - clock_timestamp()) * 1000)::bigint));
    END IF;
    _settings := connector_settings(_connector.config);
    _wait_ms := least(_wait_ms, _settings.poll_interval_ms);
    BEGIN
      IF pg_try_advisory_xact_lock(1885823846, hashtext(_connector.name)) THEN
        -- Another broker may have finished a step since the loop's snapshot.
        PERFORM FROM connector_definitions c
          WHERE c.name = _connector.name AND c.state = 'running' AND c.due_at = _connector.due_at;
        IF FOUND AND (CASE _settings.type WHEN 'source' THEN source_has_work(_connector, _settings)
                           ELSE sink_has_work('connect-' || _connector.name, _settings.topics) END) THEN
          PERFORM set_config('pgcursus.connector', _connector.name, true), set_config('synchronous_commit', 'local', true),
                  set_config('statement_timeout', _settings.timeout_ms::text, true);
          RETURN 0::bigint;
        END IF;
        RAISE EXCEPTION USING ERRCODE = 'no_data_found';
      END IF;
    EXCEPTION WHEN no_data_found THEN
      NULL;  -- the rollback has released the lock
    END;
  END LOOP;
  RETURN _wait_ms;
END
$$;
