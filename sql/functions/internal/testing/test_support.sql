-- Support for the tests of applications: test databases, pending records and resets.
--
-- Problem
--   Tests need to see the records that their transaction has published, and to empty topics. The first must not reveal
--   rows that an outbox trigger has published for a role that may not read them. The second must be impossible in
--   production, even in a database that was restored from a dump of a test database.
--
-- Design
--   set_test_database_as() stores test_database_mark() in cluster_settings, and check_test_database() compares the two.
--   reset_topics_as() truncates topics and their dead-letter topics, and deletes their published and delayed records.
--   pending_records_as() needs no test database, and returns the rows of outbox_records and delayed_records that carry
--   the transaction's ID. See docs/guides/frameworks.md#test-in-ci-without-a-broker.
--
-- Invariants
--   * The mark consists of the server's system identifier and the OID of a table, so it survives CREATE DATABASE ...
--     TEMPLATE but not a dump and restore.
--   * set_test_database_as() does not mark a database that has records, unless the caller forces it.
--   * pending_records_as() calls check_pending_access() for a topic before it returns a record of that topic.

-- set_test_database_as: implements set_test_database() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.set_test_database_as(_ticket text, enabled boolean, force boolean)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _mark CONSTANT pg_catalog.text := CASE WHEN enabled THEN test_database_mark() END;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.set_test_database');
  PERFORM check_initial_rows();
  IF enabled IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'enabled must not be null';
  END IF;
  PERFORM force_synchronous_commit();
  UPDATE cluster_settings s SET test_mark = _mark WHERE s.test_mark IS DISTINCT FROM _mark;
  IF NOT FOUND THEN
    RETURN false;
  END IF;
  IF enabled AND force IS NOT TRUE THEN
    PERFORM FROM batch_storage_guard;
    IF EXISTS (SELECT FROM record_batches) THEN
      RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
        MESSAGE = format('cannot mark database "%s" as a test database because it contains records', current_database()),
        DETAIL = 'In a test database, any writer can delete all records.',
        HINT = 'Pass force => true if the records are not needed.';
    END IF;
  END IF;
  PERFORM audit('set_test_database', 'cluster', NULL, jsonb_build_object('enabled', enabled));
  RETURN true;
END
$$;

-- check_test_database: rejects a call to a function that is safe only in a test database.
--
-- Arguments: _function  its name, for the message.
-- Errors:    object_not_in_prerequisite_state unless set_test_database() has marked the database, or above READ
--            COMMITTED, where the commits of a previous lock holder would be invisible.
-- Tables:    cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_test_database(_function text)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF NOT EXISTS (SELECT FROM cluster_settings s WHERE s.test_mark = test_database_mark()) THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('cannot call %s() because database "%s" is not a test database', _function, current_database()),
      HINT = 'If the database is used only for tests, its owner can run: SELECT pgcursus.set_test_database()';
  ELSIF current_setting('transaction_isolation') <> 'read committed' THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('%s() requires isolation level READ COMMITTED', _function);
  END IF;
END
$$;

-- reset_topics_as: implements reset_topics() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.reset_topics_as(_ticket text, topics text[])
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET lock_timeout = '5s'
AS $$
DECLARE
  _caller  CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _names   pg_catalog.text[];
  _topic   pgcursus_internal.topic_definitions;
  _count   int := 0;
  _detail  pg_catalog.text;
BEGIN
  PERFORM check_test_database('reset_topics');
  IF topics IS NULL THEN
    _names := ARRAY(SELECT t.name FROM topic_definitions t WHERE find_denial(_caller, 'produce', 'topic', t.name) IS NULL);
  ELSE
    _names := ARRAY(SELECT (writable_topic(_caller, n, NULL)).name FROM unnest(topics) n);
  END IF;
  _names := _names || ARRAY(SELECT t.name FROM topic_definitions t WHERE t.dead_letters_of = ANY (_names));

  -- All of this state is keyed by log, and truncation assigns a new log.
  FOR _topic IN SELECT t.* FROM topic_definitions t WHERE t.name = ANY (_names) ORDER BY t.name FOR UPDATE LOOP
    PERFORM set_config('lock_timeout', '5s', true);  -- truncate_topic() shortens it
    PERFORM lock_log(_topic.log_id, _topic.partition_count);
    PERFORM truncate_topic(_topic.name, NULL);
    -- The relay would otherwise warn that it has dropped these.
    DELETE FROM outbox_records o WHERE o.log_id = _topic.log_id;
    LOOP
      EXIT WHEN (remove_delayed_records(_topic.log_id, 0)).removed = 0;
    END LOOP;
    _count := _count + 1;
  END LOOP;
  RETURN _count;
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  RAISE EXCEPTION USING ERRCODE = 'object_in_use',
    MESSAGE = format('cannot reset topic "%s": %s', _topic.name, coalesce(_detail::json ->> 'reason', SQLERRM));
END
$$;

-- pending_records_as: implements pending_records() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.pending_records_as(_ticket text, topic text)
RETURNS SETOF pgcursus.pending_record
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _caller  CONSTANT pgcursus_internal.sql_caller := verified_caller(_ticket);
  _xid     CONSTANT pg_catalog.xid8 := pg_current_xact_id_if_assigned();
  _log_id  bigint;  -- NULL: all topics
  _checked pg_catalog.text[] := '{}'::text[];
  _record  pgcursus.pending_record;
BEGIN
  IF pending_records_as.topic IS NOT NULL THEN
    _log_id := check_pending_access(_caller, pending_records_as.topic);
    _checked := ARRAY[pending_records_as.topic];
  END IF;
  IF _xid IS NULL THEN
    RETURN;
  END IF;
  -- A row that was restored from another server can have the same xid, but its xmin is older. A held row has the xid of
  -- the relay, not of its publisher.
  FOR _record IN
    SELECT t.name, r.id, r.partition, r.key, r.payload,
           record_timestamp(r.created_at),
           r.event_type, r.metadata,
           other_headers(r.headers, r.event_type, r.schema_version, r.aggregate_version, r.metadata),
           r.idempotency_key, r.deliver_at, text_of(r.payload), json_of(r.payload), text_of(r.key)
      FROM (SELECT o.id, o.log_id, o.partition, o.key, o.payload, o.created_at, o.event_type, o.metadata, o.headers,
                   o.schema_version, o.aggregate_version, o.idempotency_key, NULL::timestamptz AS deliver_at
              FROM outbox_records o
             WHERE o.xid = _xid AND age(o.xmin) <= 0 AND NOT o.is_held
             UNION ALL
            SELECT d.id, d.log_id, d.partition, d.key, d.payload, d.created_at, d.event_type, d.metadata, d.headers,
                   d.schema_version, d.aggregate_version, d.idempotency_key, d.deliver_at
              FROM delayed_records d
             WHERE d.deliver_at >= (SELECT earliest_due_time()) AND d.byte_count >= 0  -- selects the index
               AND d.xid = _xid AND age(d.xmin) <= 0) r
      JOIN topic_definitions t ON t.log_id = r.log_id
     WHERE _log_id IS NULL OR r.log_id = _log_id
     ORDER BY r.id
  LOOP
    IF _record.topic <> ALL (_checked) THEN
      PERFORM check_pending_access(_caller, _record.topic);
      _checked := _checked || _record.topic;
    END IF;
    RETURN NEXT _record;
  END LOOP;
END
$$;

-- test_database_mark (private): returns the value of cluster_settings.test_mark that makes this database a test database.
--
-- It consists of the server's system identifier and the OID of a table. CREATE DATABASE ... TEMPLATE, with which test
-- runners clone a database, preserves both. Restoring a dump does not, so a dump cannot carry the mark into production.
CREATE OR REPLACE FUNCTION pgcursus_internal.test_database_mark()
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT format('%s/%s', c.system_identifier, 'pgcursus_internal.cluster_settings'::regclass::oid) FROM pg_control_system() c
$$;

-- check_pending_access (private): checks that a caller may see the records that the transaction has published to a topic.
-- Returns:   the topic's log ID.
-- Errors:    as writable_topic(); insufficient_privilege if the records could reveal data that a role may not read.
-- Tables:    topic_definitions (read).
-- An outbox trigger publishes with the rights of the table's owner. A role that may only update or delete a row must
-- not learn its content from the record. Nor must code in another role's session learn what that role has published.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_pending_access(_caller pgcursus_internal.sql_caller, _topic text)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _found  CONSTANT topic_definitions := writable_topic(_caller, _topic, NULL);
  _role   name;
  _hidden text;
BEGIN
  FOREACH _role IN ARRAY _caller.roles LOOP
    CONTINUE WHEN has_table_privilege(_role, 'pgcursus.records', 'SELECT')
              AND find_denial(caller_with_roles(ARRAY[_role]), 'fetch', 'topic', _topic) IS NULL;
    SELECT format('The topic receives the rows of table %s.', c.oid::regclass) INTO _hidden
      FROM table_outboxes() o
      JOIN pg_class c ON c.oid = o.source
     WHERE o.topic = _topic AND NOT pg_has_role(_role, c.relowner, 'USAGE')
       AND (c.relrowsecurity OR NOT has_table_privilege(_role, c.oid, 'SELECT'));
    IF FOUND OR _role <> sql_role() THEN
      RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
        MESSAGE = format('role "%s" may not see the pending records of topic "%s"', _role, _topic),
        DETAIL = coalesce(_hidden, 'The session belongs to another role.'),
        HINT = 'The role must be able to read the topic, or all rows of the table.';
    END IF;
  END LOOP;
  RETURN _found.log_id;
END
$$;
