-- run_connector_step: runs one step of the connector that claim_connector() has locked, and records its outcome.
--
-- Arguments: _broker  the caller's ID.
-- Returns:   one row, or none if no connector is locked. has_failed: the connector has stopped.
-- Tables:    connector_definitions (written), and as move_connector_records().
--
-- An error or a timeout undoes the batch. The step is retried with exponential backoff, and the fifth consecutive
-- failure stops the connector. A full disk or storage limit is waited out instead.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_connector_step(_broker text)
RETURNS TABLE (connector text, records bigint, skipped bigint, error text, has_failed boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _before   connector_definitions;
  _settings connector_settings;
  _failures int := 0;
  _pause_ms bigint := 0::bigint;
  _changes  bigint;
  _bytes    bigint;
  _detail   text;
BEGIN
  SELECT c.* INTO _before FROM connector_definitions c
   WHERE c.name = current_setting('pgcursus.connector', true) AND c.state = 'running';
  IF NOT FOUND THEN
    RETURN;
  END IF;
  connector := _before.name;
  BEGIN
    _settings := connector_settings(_before.config);
    IF _settings.type = 'source' THEN
      _changes := source_change_count(_settings);  -- first, so that the batch sees every row that it counts
    END IF;
    SELECT m.records, m.skipped, m.bytes INTO records, skipped, _bytes FROM move_connector_records(connector, _settings) m;
    IF _settings.type = 'source' AND records < _settings.batch_size AND _bytes < source_batch_bytes() THEN
      _pause_ms := _settings.poll_interval_ms::bigint;
    ELSIF records = 0 THEN
      _pause_ms := least(_settings.poll_interval_ms, 100)::bigint;  -- the sink's group may be locked
    END IF;
  EXCEPTION WHEN OTHERS OR query_canceled OR assert_failure THEN
    GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
    records := 0;
    skipped := 0;
    error := left(CASE WHEN (SQLSTATE, SQLERRM) = ('PC001', 'connector_rejected') AND _detail ~ '^{"reason": ".*"}$'
                       THEN replace(substring(_detail, '^{"reason": "(.*)"}$'), E'\\"', '"')
                       ELSE format('%s (SQLSTATE %s)', SQLERRM, SQLSTATE) END, 2000);
    _failures := CASE WHEN SQLSTATE IN ('53100', '53400') THEN _before.failure_count ELSE _before.failure_count + 1 END;
    _pause_ms := greatest(_settings.retry_backoff_ms::bigint << greatest(_failures - 1, 0), 10);
  END;
  PERFORM pg_advisory_unlock_all();  -- session-level locks of the user's code
  UPDATE connector_definitions c
     SET record_count = c.record_count + records, skipped_count = c.skipped_count + skipped, broker = _broker,
         last_step_at = clock_timestamp()
   WHERE c.name = connector;
  -- An administrator's change during the step takes precedence.
  UPDATE connector_definitions c
     SET failure_count = _failures, error = run_connector_step.error, state = CASE WHEN _failures >= 5 THEN 'failed' ELSE c.state END,
         due_at = clock_timestamp() + _pause_ms * interval '1 millisecond', change_count = _changes,
         idle_since = CASE WHEN records = 0 AND run_connector_step.error IS NULL AND _changes = c.change_count
                           THEN coalesce(c.idle_since, clock_timestamp()) END
   WHERE c.name = connector AND c.changed_at = _before.changed_at;
  has_failed := FOUND AND _failures >= 5;
  RETURN NEXT;
END
$$;
