-- The outbox: triggers that publish the changes of a table, and relaying without a broker.
--
-- Problem
--   Applications want every change of a table in a topic, without a call of publish() in each writer. Published records
--   also wait in the outbox until they are relayed, and some installations have no running broker to do that.
--
-- Design
--   outbox() and drop_outbox() create and drop triggers on the table, with the caller's privileges. See
--   outbox/table_definitions.sql and outbox/table_triggers.sql.
--
--   maintain() lets an application's process stand in for a broker. One caller at a time has a lease, and each of its
--   calls does one step of relaying or housekeeping. drain_outbox() instead relays everything that is due, with a
--   commit after each step. relay_status() tells whether a broker or a stand-in is relaying. See docs/guides/sql.md#publish-in-a-transaction.
--
-- Invariants
--   * maintain() takes or renews the lease only after finding no live broker, and only under the relay's advisory lock,
--     for which it never waits.
--   * maintain() and relay_status() are SECURITY DEFINER and take no ticket, so they lock schema_gate themselves,
--     before any other table.

-- outbox: installs triggers that publish the changes of a table to a topic.
--
-- Arguments: source   the table, including its partitions;
--            topic;
--            key      the column to use as the record key; NULL: the primary key, or no key if the table has none. A key
--              of several columns is a JSON array, as publish() makes of ROW(a, b);
--            payload  the column to use as the payload; NULL: the row as a JSON object;
--            headers  a column with headers in the format of publish(); optional;
--            events   any of insert, update and delete. With delete, a key that is deleted, truncated or changed gets a
--              tombstone. With all three, the last record of each key matches the table's row;
--            columns  instead of payload: the members of the JSON object; NULL: all columns. An update that changes
--              neither them nor the key publishes nothing.
-- Returns:   nothing. An existing outbox for the same table and topic is replaced.
-- Example:   SELECT pgcursus.outbox('shop.orders', 'orders', columns => '{id,total}', events => '{insert,update,delete}');
-- Errors:    insufficient_privilege if the caller does not own the table or its owner may not publish;
--            undefined_column; undefined_object for an unknown topic; invalid_parameter_value for an unknown event, or a
--            table that is not supported; serialization_failure if the outbox is changed concurrently.
-- Tables:    creates triggers on the source table.
--
-- The source is an ordinary table without inheritance children, or a partitioned table of such tables. With delete, it
-- must be logged, its key needs a unique index that is not deferrable or partial, and a row's key must not be NULL. A
-- partitioned table with update also needs insert, because a row that moves is deleted and inserted.
--
-- A write to the table fails if that no longer holds, if a named column was dropped or another column has taken its
-- original name, if the primary key that it uses was changed, or if the record is too large. With delete, TRUNCATE needs
-- READ COMMITTED and the right to read every row. The view outboxes shows such problems.
--
-- Timestamps are published in UTC, and bytea in hex. Headers that publish() would reject become one header,
-- pgcursus-invalid-headers. Changes by any role are published. The triggers are the outbox's only definition, so it
-- follows the table through RENAME, SET SCHEMA, DROP and pg_dump.
CREATE OR REPLACE FUNCTION pgcursus.outbox(
  source regclass, topic text, key text DEFAULT NULL, payload text DEFAULT NULL, headers text DEFAULT NULL,
  events text[] DEFAULT '{insert}', columns text[] DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
DECLARE
  _statements CONSTANT pg_catalog.text[] := pgcursus_internal.prepare_outbox(
    pgcursus_internal.caller_ticket(), source, topic, key, payload, headers, events, columns);
  _statement pg_catalog.text;
BEGIN
  PERFORM pgcursus.drop_outbox(source, topic);
  FOREACH _statement IN ARRAY _statements LOOP
    EXECUTE _statement;
  END LOOP;
  PERFORM pgcursus_internal.outbox_queries(source, topic, 'INSERT');  -- CREATE TRIGGER may have waited for a migration
  PERFORM pgcursus_internal.audit_outbox(pgcursus_internal.caller_ticket(), source, topic, _is_removal => false);
EXCEPTION WHEN duplicate_object THEN
  RAISE EXCEPTION USING ERRCODE = 'serialization_failure', HINT = 'Retry the transaction.',
    MESSAGE = format('the outbox of table %s was changed concurrently', source);
END
$$;

-- drop_outbox: drops the triggers that outbox() created on a table.
--
-- Arguments: source  the table;
--            topic   NULL: all topics.
-- Returns:   nothing. It is not an error if the table has no outbox.
-- Example:   SELECT pgcursus.drop_outbox('shop.orders');
-- Errors:    undefined_object for an unknown topic; insufficient_privilege if the caller does not own the table;
--            serialization_failure if the outbox is changed concurrently.
-- Tables:    drops triggers on the source table and its partitions.
--
-- It runs with the caller's privileges, like DROP TRIGGER.
CREATE OR REPLACE FUNCTION pgcursus.drop_outbox(source regclass, topic text DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
DECLARE
  _statement pg_catalog.text;
BEGIN
  FOREACH _statement IN ARRAY pgcursus_internal.prepare_outbox_removal(pgcursus_internal.caller_ticket(), source, topic) LOOP
    BEGIN
      EXECUTE _statement;
    EXCEPTION WHEN undefined_object THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure', HINT = 'Retry the transaction.',
        MESSAGE = format('the outbox of table %s was changed concurrently', source);
    END;
  END LOOP;
END
$$;

-- maintain: does one small step of a broker's background work while no broker is live: it relays published, delayed and
-- scheduled records, and runs housekeeping. Call it in a loop, each time in a READ COMMITTED transaction of its own.
--
-- Arguments: worker  an ID that is unique to the calling process;
--            stop    true: give up the lease, so that another caller can take over at once.
-- Returns:   relay    broker  a broker is live; other  another caller has the lease; self  this caller has it, for 5 s;
--            wait     the time until the next call is due;
--            channel  the channel to LISTEN on, or NULL. Call again after LISTEN and after each notification. A caller
--              that cannot listen calls at least once a second;
--            relayed  the number of records that this call has appended;
--            warning  a message for the caller's log, or NULL. Some steps also send warnings as notices.
-- Example:   SELECT * FROM pgcursus.maintain('host-1:4711');
-- Errors:    null_value_not_allowed; active_sql_transaction if the transaction has written;
--            read_only_sql_transaction on a standby; object_not_in_prerequisite_state above READ COMMITTED, or during a restore;
--            lock_not_available during a migration.
-- Tables:    as begin_stand_in() and run_stand_in().
--
-- The schema's owner can call it. Another role needs GRANT EXECUTE ON FUNCTION pgcursus.maintain, which gives no access
-- to records. It keeps no state in the session, so it works through a pooler in transaction mode. It may lower
-- synchronous_commit for the transaction, and the session ends if the transaction then stays idle for 10 s.
CREATE OR REPLACE FUNCTION pgcursus.maintain(
  worker text, stop boolean DEFAULT false, OUT relay text, OUT wait interval, OUT channel text, OUT relayed int, OUT warning text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
-- As on a broker's connection.
SET lock_timeout = '150ms' SET TimeZone = 'UTC' SET DateStyle = 'ISO, MDY'
AS $$
#print_strict_params off
DECLARE
  _vacancy CONSTANT pg_catalog.text := 'the vacancy of the stand-in';  -- no topic name has a space
  _lease   pgcursus_internal.stand_in_leases;
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  IF worker IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'null_value_not_allowed', MESSAGE = 'worker must not be NULL';
  ELSIF pg_is_in_recovery() THEN
    RAISE EXCEPTION USING ERRCODE = 'read_only_sql_transaction', MESSAGE = 'maintain() cannot run on a standby';
  ELSIF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = 'maintain() requires isolation level READ COMMITTED';
  ELSIF pg_current_xact_id_if_assigned() IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'active_sql_transaction', MESSAGE = 'maintain() cannot run in a transaction that has written',
      HINT = 'Call it in a transaction of its own.';
  END IF;
  PERFORM check_restore_is_complete();
  relayed := 0;
  IF has_live_broker() THEN
    relay := 'broker';
    wait := interval '5 s';
    RETURN;
  END IF;

  relay := 'other';
  wait := interval '0.5 s';
  _lease := stand_in_lease();
  IF _lease.worker <> worker THEN
    wait := greatest(_lease.expires_at - clock_timestamp(), wait);
    channel := topic_channel(_vacancy);
    RETURN;
  ELSIF NOT try_lock_relay() THEN
    RETURN;
  END IF;
  _lease := stand_in_lease();  -- reread under the lock
  IF _lease.worker <> worker OR (stop AND _lease.worker IS NULL) THEN
    RETURN;
  END IF;
  -- A caller that freezes before its commit must not keep the relay's lock.
  PERFORM set_config('idle_in_transaction_session_timeout', '10s', true);
  IF stop THEN
    PERFORM set_config('synchronous_commit', 'off', true);
    PERFORM renew_stand_in_lease(_lease, interval '-1 s');
    PERFORM pg_notify(topic_channel(_vacancy), '');
    RETURN;
  END IF;

  relay := 'self';
  channel := stand_in_channel();
  PERFORM clear_relay_settings();
  IF _lease.worker IS NULL OR log_epoch_is_over() THEN
    PERFORM begin_stand_in(worker);
    wait := interval '0';
  ELSE
    IF current_setting('synchronous_commit') NOT IN ('on', 'remote_apply') THEN
      PERFORM set_config('synchronous_commit', 'on', true);
    END IF;
    SELECT s.wait, s.relayed, s.warning INTO wait, relayed, warning FROM run_stand_in(_lease) s;
  END IF;
  PERFORM clear_relay_settings();
END
$$;

-- drain_outbox: relays all published records that are due to the log when no broker is running. See also maintain().
--
-- Arguments: none.
-- Returns:   nothing. It commits after each step to keep locks short, and warns about dropped or rejected records.
-- Example:   CALL pgcursus.drain_outbox();
-- Errors:    invalid_transaction_termination if called inside a transaction block; as relay_outbox_records().
-- Tables:    as deliver_due_records(), relay_outbox_records() and relay_held_records().
CREATE OR REPLACE PROCEDURE pgcursus.drain_outbox()
LANGUAGE plpgsql
AS $$
DECLARE
  _more       boolean := true;  -- relay_outbox_records() has more to move
  _step       pgcursus_internal.relay_result[];
  _result     pgcursus_internal.relay_result;
  _held       pgcursus_internal.relay_result;  -- the last result of relay_held_records()
  _first_busy pgcursus_internal.relay_result;  -- the first partition that stayed held
BEGIN
  PERFORM pgcursus_internal.check_outbox_delay();
  COMMIT;
  WHILE (pgcursus_internal.deliver_due_records()).record_count OPERATOR(pg_catalog.>) 0 LOOP
    COMMIT;
  END LOOP;
  COMMIT;
  LOOP
    IF _more THEN
      _step := ARRAY(SELECT d FROM pgcursus_internal.relay_outbox_records() d);
      _more := coalesce(_step[1].more, false);
    ELSE
      _step := ARRAY(SELECT d FROM pgcursus_internal.relay_held_records(coalesce(_held.log_id, 0), coalesce(_held.partition, 0)) d);
      EXIT WHEN _step[1] IS NULL;
      _held := _step[1];
    END IF;
    COMMIT;
    FOREACH _result IN ARRAY _step LOOP
      IF _result.dropped_count OPERATOR(pg_catalog.>) 0 THEN
        RAISE WARNING 'dropped % published records: topic "%" was truncated or deleted', _result.dropped_count, _result.topic;
      ELSIF _result.duplicate_count OPERATOR(pg_catalog.>) 0 THEN
        RAISE NOTICE 'dropped % published records with duplicate idempotency keys', _result.duplicate_count;
      ELSIF _result.rejection IS NOT NULL THEN
        RAISE WARNING 'published records for partition % of topic "%" remain in the outbox: %',
          _result.partition, _result.topic, _result.rejection;
      END IF;
    END LOOP;
    IF _held.is_held THEN
      EXIT WHEN (_held.log_id, _held.partition) OPERATOR(pg_catalog.=) (_first_busy.log_id, _first_busy.partition);
      _first_busy := coalesce(_first_busy, _held);
    ELSIF (_held.log_id, _held.partition) OPERATOR(pg_catalog.=) (_first_busy.log_id, _first_busy.partition) THEN
      _first_busy := NULL;
    END IF;
  END LOOP;
END
$$;

-- relay_status: tells whether published, delayed and scheduled records are being relayed to their topics.
--
-- Arguments: none.
-- Returns:   broker  a broker is live; worker  a caller of maintain() stands in for one; none  the records wait.
-- Example:   SELECT pgcursus.relay_status();
-- Errors:    feature_not_supported on a standby.
-- Tables:    as has_live_broker() and stand_in_lease().
CREATE OR REPLACE FUNCTION pgcursus.relay_status()
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  RETURN CASE WHEN has_live_broker() THEN 'broker' WHEN (stand_in_lease()).worker IS NOT NULL THEN 'worker' ELSE 'none' END;
END
$$;
