-- run_connector_step: runs one step of the connector that claim_connector() has locked, and records its outcome.
--
-- Arguments: _broker  the caller's ID.
-- Returns:   one row, or none if no connector is locked. has_failed: the connector has stopped.
-- Tables:    connector_definitions (written), and as begin_connector_step(), publish_table_rows() and sink_batch().
--
-- An error or a timeout undoes the batch and halves the next one; a success doubles it again. The records before a bad
-- one are thus moved, and that record ends up alone in its batch. Its fifth failure stops the connector, as does the
-- fifth that involves no record. Transient errors are retried without limit.
CREATE OR REPLACE FUNCTION pgcursus_internal.run_connector_step(_broker text)
RETURNS TABLE (connector text, records bigint, skipped bigint, error text, has_failed boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _max_backoff_ms CONSTANT int := 10000;  -- for transient errors
  _before    pgcursus_internal.connector_definitions;
  _settings  pgcursus_internal.connector_settings;
  _limit     int;       -- of this batch, and then of the next
  _attempted int := 0;  -- records; for a source, at most
  _batch     pgcursus.log_record[];
  _permanent int := 0;
  _pause_ms  bigint := 0::bigint;
  _changes   bigint;
  _bytes     bigint;
  _detail    pg_catalog.text;
BEGIN
  SELECT c.* INTO _before FROM connector_definitions c
   WHERE c.name = current_setting('pgcursus.connector', true) AND c.state = 'running';
  IF NOT FOUND THEN
    RETURN;
  END IF;
  connector := _before.name;
  skipped := 0;
  BEGIN
    _settings := connector_settings(_before.config);
    _limit := least(_settings.batch_size, _before.batch_limit);
    PERFORM begin_connector_step(_settings);
    IF _settings.type = 'source' THEN
      _changes := source_change_count(_settings);  -- first, so that the batch sees every row that it counts
      _attempted := _limit;
      SELECT r.records, r.bytes INTO records, _bytes
        FROM run_in_gateway(_settings.key_column, format(', %L::text, %s', _settings.payload_column, _limit),
                            format('SELECT coalesce(p.records, 0), coalesce(p.bytes, 0)'
                                   ' FROM gateway g, publish_table_rows(%L, g.result) p', _settings.topics[1])) r;
    ELSE
      SELECT b.records, b.skipped INTO _batch, skipped FROM sink_batch('connect-' || connector, _settings.topics, _limit) b;
      _attempted := coalesce(cardinality(_batch), 0);
      SELECT r.records INTO records
        FROM run_in_gateway(_batch, '', 'SELECT coalesce(g.result, 0)::bigint, 0::bigint FROM gateway g') r;
    END IF;
    IF _settings.type = 'source' AND records < _limit AND _bytes < source_batch_bytes() THEN
      _pause_ms := _settings.poll_interval_ms::bigint;
    ELSIF records = 0 THEN
      _pause_ms := least(_settings.poll_interval_ms, 100)::bigint;  -- the sink's group may be locked
    END IF;
    _limit := _limit * 2;
  EXCEPTION WHEN OTHERS OR query_canceled OR assert_failure THEN
    GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
    records := 0;
    skipped := 0;
    error := left(concat_ws(': ', describe_sink_batch(_batch),
                            CASE WHEN (SQLSTATE, SQLERRM) = ('PC001', 'connector_rejected') AND _detail ~ '^{"reason": ".*"}$'
                                 THEN replace(substring(_detail, '^{"reason": "(.*)"}$'), E'\\"', '"')
                                 ELSE format('%s (SQLSTATE %s)', SQLERRM, SQLSTATE) END), 2000);
    IF _attempted > 0 THEN
      _limit := greatest(_attempted / 2, 1);
    END IF;
    _permanent := _before.permanent_failure_count;
    _pause_ms := greatest(_settings.retry_backoff_ms, 10)::bigint;
    IF is_transient_error(SQLSTATE) THEN
      _pause_ms := least(_pause_ms << least(_before.failure_count, 20), greatest(_pause_ms, _max_backoff_ms));
    ELSIF _attempted > 1 THEN
      _pause_ms := 0::bigint;
    ELSE
      _pause_ms := _pause_ms << _permanent;
      _permanent := _permanent + 1;
    END IF;
  END;
  PERFORM pg_advisory_unlock_all();  -- session-level locks of the user's code
  UPDATE connector_definitions c
     SET record_count = c.record_count + records, skipped_count = c.skipped_count + skipped, broker = _broker,
         last_step_at = clock_timestamp()
   WHERE c.name = connector;
  -- An administrator's change during the step takes precedence.
  UPDATE connector_definitions c
     SET failure_count = CASE WHEN run_connector_step.error IS NULL THEN 0 ELSE _before.failure_count + 1 END,
         permanent_failure_count = _permanent, state = CASE WHEN _permanent >= 5 THEN 'failed' ELSE c.state END,
         error = run_connector_step.error, batch_limit = CASE WHEN _limit < _settings.batch_size THEN _limit END,
         due_at = clock_timestamp() + _pause_ms * interval '1 millisecond', change_count = _changes,
         idle_since = CASE WHEN records = 0 AND run_connector_step.error IS NULL AND _changes = c.change_count
                           THEN coalesce(c.idle_since, clock_timestamp()) END
   WHERE c.name = connector AND c.changed_at = _before.changed_at;
  has_failed := FOUND AND _permanent >= 5;
  RETURN NEXT;
END
$$;
