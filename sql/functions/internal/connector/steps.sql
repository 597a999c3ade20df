-- Connectors: running one step, retrying failures and enforcing the timeout.
--
-- Problem
--   Every broker runs connectors, but each connector must have one step at a time. A step runs the application's code,
--   which can fail for one record, fail for a while, or catch the error of its timeout and continue.
--
-- Design
--   A step is one transaction with two calls. claim_connector() locks the due connector that has waited longest and has
--   work, and sets statement_timeout, which applies only from the next statement on. run_connector_step() moves one
--   batch (connector/sources_and_sinks.sql) through the gateway (connector/gateway_calls.sql), and records the outcome
--   in connector_definitions. After an error it halves the batch, until the bad record is alone.
--
--   The housekeeping step terminate_overdue_connectors() finds the steps that have outlasted their timeout.
--   fail_overdue_connector() records the failure, and a later call terminates the session.
--
-- Invariants
--   * A step holds the connector's advisory lock until it commits. claim_connector() skips a locked
--     connector, and releases the lock of one that has no work.
--   * run_connector_step() moves the batch in a subtransaction, so an error or a timeout undoes the whole batch but is
--     still recorded.
--   * In run_connector_step(), neither a transient error (is_transient_error()) nor the failure of a batch of several
--     records counts toward the five failures that stop a connector.
--   * run_connector_step() releases all session-level advisory locks, because the application's code may have taken
--     some.

-- run_connector_step: runs one step of the connector that claim_connector() has locked, and records its outcome.
--
-- Arguments: _broker  the caller's ID.
-- Returns:   one row, or none if no connector is locked. has_failed: the connector has stopped.
-- Tables:    connector_definitions (written), and as begin_connector_step(), publish_table_rows() and sink_batch().
--
-- An error or a timeout undoes the batch and halves the next one; a success doubles it again. The records before a bad
-- one are thus moved, and that record ends up alone in its batch. Its fifth failure stops the connector, as does the
-- fifth that involves no record, and a gap in a sink's records. Transient errors are retried without limit.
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
    IF skipped > 0 THEN
      error := format('the topic has lost %s that the sink had not received. Restart it to continue', counted(skipped, 'offset'));
      _permanent := 5;
    END IF;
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
      IF _settings.type = 'source' AND _attempted = 1 THEN
        error := concat_ws(': ', describe_source_row(_settings), error);
      END IF;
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
      IF pg_try_advisory_xact_lock(lock_class('connector'), hashtext(_connector.name)) THEN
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

-- terminate_overdue_connectors: housekeeping step that ends a session whose connector has caught its timeout error.
--
-- Returns:   done  0 or 1; more  whether work may remain; connector  its name.
-- Tables:    pg_locks, pg_stat_activity (read), and as fail_overdue_connector().
--
-- It runs with the privileges of the broker's role, which may terminate its own sessions.
CREATE OR REPLACE FUNCTION pgcursus_internal.terminate_overdue_connectors(OUT done bigint, OUT more boolean, OUT connector text)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
DECLARE
  _step pg_catalog.record;
BEGIN
  FOR _step IN
    SELECT l.pid, l.objid::int AS lock_key, clock_timestamp() - a.xact_start AS duration
      FROM pg_stat_activity a
      JOIN pg_locks l ON l.pid = a.pid AND l.locktype = 'advisory' AND l.classid = pgcursus_internal.lock_class('connector') AND l.objsubid = 2 AND l.granted
     WHERE a.datname = current_database() AND pg_has_role(a.usesysid, 'USAGE') AND a.xact_start < now() - interval '5 seconds'
  LOOP
    connector := pgcursus_internal.fail_overdue_connector(_step.lock_key, _step.duration);
    IF connector IS NOT NULL THEN
      PERFORM pg_terminate_backend(_step.pid);
      EXIT;
    END IF;
  END LOOP;
  more := connector IS NOT NULL;
  done := more::int::bigint;
END
$$;

-- fail_overdue_connector: records the failure of a step that has outlasted its timeout by five seconds.
--
-- Arguments: _lock_key  the second key of the step's advisory lock; _duration  of the step so far.
-- Returns:   the connector's name if its session must be terminated, else NULL. That is only after an earlier call has
--            committed the failure, or another broker would start the next step at once.
-- Tables:    connector_definitions (written).
--
-- The fifth such failure stops the connector. A single one may be due to a stalled server.
-- If the connector was changed or deleted during the step, the maximum timeout applies.
CREATE OR REPLACE FUNCTION pgcursus_internal.fail_overdue_connector(_lock_key int, _duration interval)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _connector pgcursus_internal.connector_definitions;
  _timeout_ms int := 60000;
BEGIN
  SELECT c.* INTO _connector FROM connector_definitions c WHERE hashtext(c.name) = _lock_key;
  IF _connector.changed_at < clock_timestamp() - _duration THEN
    _timeout_ms := (connector_settings(_connector.config)).timeout_ms;
  END IF;
  IF _duration < (_timeout_ms + 5000) * interval '1 millisecond' THEN
    RETURN NULL;
  END IF;
  -- The step itself may have locked the row.
  UPDATE connector_definitions c
     SET state = CASE WHEN c.permanent_failure_count + 1 >= 5 THEN 'failed' ELSE c.state END,
         failure_count = c.failure_count + 1, permanent_failure_count = c.permanent_failure_count + 1,
         last_step_at = clock_timestamp(), due_at = clock_timestamp(),
         error = format('the step ignored its timeout of %s ms, and its session is terminated', _timeout_ms)
   WHERE c.name = (SELECT d.name FROM connector_definitions d
                    WHERE d.name = _connector.name AND d.state = 'running'
                      AND coalesce(d.last_step_at, '-infinity') < clock_timestamp() - _duration
                      FOR UPDATE SKIP LOCKED);
  RETURN CASE WHEN NOT FOUND THEN coalesce(_connector.name, '') END;
END
$$;

-- describe_sink_batch (private): the topic, partition and offsets of a sink's records, for an error message; NULL for NULL.
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_sink_batch(_records pgcursus.log_record[])
RETURNS text
LANGUAGE sql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT format('topic "%s", partition %s, %s', _records[1].topic, _records[1].partition,
                CASE cardinality(_records) WHEN 1 THEN format('offset %s', _records[1]."offset")
                ELSE format('offsets %s to %s', _records[1]."offset", _records[cardinality(_records)]."offset") END)
$$;

-- is_transient_error (private): tests whether an error can end without a change to the data or the code.
--
-- The classes are connection exceptions (08), serialization failures and deadlocks (40), insufficient resources (53),
-- timeouts and cancellations (57) and I/O errors (58). The codes are read_only_sql_transaction, object_in_use,
-- lock_not_available and snapshot_too_old. See "PostgreSQL Error Codes" in the PostgreSQL manual.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_transient_error(_sqlstate text)
RETURNS boolean
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT left(_sqlstate, 2) IN ('08', '40', '53', '57', '58') OR _sqlstate IN ('25006', '55006', '55P03', '72000')
$$;
