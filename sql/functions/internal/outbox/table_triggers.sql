-- Publishing the changes of an application's table, from the triggers of outbox().
--
-- Problem
--   The obvious way is an AFTER trigger that calls publish(). But PostgreSQL fires such triggers at the end of the statement.
--   Any statement that runs in between, in another trigger or in a function, is then published before the change that has
--   caused it, and the last record of a key may not be the table's row. A trigger's row also lacks virtual generated columns.
--
--   The conversion of a row calls the casts of its types, which any user can define. They must not run with the rights of
--   pgcursus. The role that writes the row may have no rights in pgcursus, and must not be able to publish anything else.
--
-- Design
--   PostgreSQL evaluates the WHEN condition of an AFTER trigger directly after the change (CREATE TRIGGER, "Notes"), as the role
--   that writes, and computes virtual columns for it. The condition does most of the work:
--
--     outbox_queries()  checks that the outbox is sound, and writes the query that converts a row (outbox/table_queries.sql).
--     convert_row()     runs that query, with the rights of the writing role.
--     stage_change()    takes the record's ID, which fixes its place in the topic, and stores it in staged_changes.
--
--   Every role can execute these functions, so a staged change proves nothing. Only PostgreSQL can call a trigger function, and
--   only for a change that has happened. publish_rows() moves the staged change of that row to the outbox, with the rights of the
--   table's owner (outbox/table_rights.sql). A forged change for the same row violates the primary key of staged_changes.
--
--   TRUNCATE takes the same path: stage_truncation() stages a tombstone for each row.
--
-- Invariants
--   * A transaction's records have IDs in the order of its changes.
--   * The functions that run as the writing role name nothing in the schema, for which that role may lack USAGE.
--   * No function that runs as the owner of pgcursus receives a value of the application's types.
--   * All records of a key go to one partition (enqueue_trigger_record()).

-- convert_row: converts a changed row to bytes.
--
-- Arguments: _queries  from outbox_queries(); _old, _new  the row before and after the change, or NULL.
-- Returns:   the key that the change removes, and the key, payload and headers of the new row. The headers are JSON.
--            NULL if there is nothing to publish.
--
-- The type json accepts values that jsonb rejects: \u0000, lone surrogates, huge numbers. As in bytes_of(), the second query
-- publishes a row with such a value as json.
CREATE OR REPLACE FUNCTION pgcursus_internal.convert_row(_queries text[], _old record, _new record)
RETURNS bytea[]
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET TimeZone = 'UTC' SET DateStyle = 'ISO, MDY' SET IntervalStyle = postgres  -- as in bytes_of()
SET extra_float_digits = 1 SET bytea_output = hex SET lc_monetary = 'C'
SET client_min_messages = warning SET debug_print_plan = off  -- the role may not be allowed to read the row
AS $$
#print_strict_params off
DECLARE
  _change pg_catalog.bytea[];
BEGIN
  EXECUTE _queries[1] INTO _change USING _old, _new;
  RETURN _change;
EXCEPTION WHEN data_exception OR feature_not_supported OR program_limit_exceeded THEN
  EXECUTE _queries[2] INTO _change USING _old, _new;
  RETURN _change;
END
$$;

-- stage_change: gives a change its IDs, and stores it for publish_rows().
--
-- Arguments: _topic, _operation; _table, _row  the tableoid and ctid of the new or deleted row; _change  from convert_row();
--            _lastval  from saved_lastval().
-- Returns:   whether the trigger has to fire.
-- Tables:    staged_changes (written).
--
-- If a foreign key references a partitioned table, PostgreSQL evaluates the condition for an update that moves a row, but
-- fires the triggers for delete and insert instead (AfterTriggerSaveEvent() in trigger.c). That row belongs to no table.
CREATE OR REPLACE FUNCTION pgcursus_internal.stage_change(
  _topic text, _operation text, _table oid, _row tid, _change bytea[], _lastval bigint)
RETURNS boolean
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _tombstone_id bigint;
  _record_id    bigint;
BEGIN
  IF _change IS NULL AND _operation = 'TRUNCATE' THEN  -- no ctid tells the genuine tombstones, which follow, from forged ones
    DELETE FROM staged_changes s WHERE (s.xid, s.table_id, s.topic, s.operation) = (pg_current_xact_id(), _table, _topic, _operation);
  END IF;
  IF _change IS NULL OR _table = 0 OR (_change[1] IS NULL AND _operation IN ('DELETE', 'TRUNCATE')) THEN  -- a NULL key needs no tombstone
    RETURN false;
  END IF;
  _tombstone_id := CASE WHEN _change[1] IS NOT NULL THEN nextval('outbox_records_id_seq') END;
  _record_id := CASE WHEN _operation IN ('INSERT', 'UPDATE') THEN nextval('outbox_records_id_seq') END;
  INSERT INTO staged_changes (xid, table_id, topic, operation, row_id, tombstone_id, removed_key, record_id, key, payload, headers)
  VALUES (pg_current_xact_id(), _table, _topic, _operation, coalesce(_row::text, _tombstone_id::text), _tombstone_id, _change[1],
          _record_id, _change[2], _change[3], _change[4]);
  _lastval := restore_lastval(_lastval);
  RETURN true;
END
$$;

-- read_removed_keys: converts the rows that TRUNCATE is about to remove.
--
-- Arguments: _table  for the message; _queries  from outbox_queries().
-- Returns:   a NULL, and then a result as of convert_row() for each row. PostgreSQL stores them on disk beyond work_mem.
-- Errors:    insufficient_privilege if the role cannot read every row.
CREATE OR REPLACE FUNCTION pgcursus_internal.read_removed_keys(_table regclass, _queries text[])
RETURNS SETOF bytea[]
LANGUAGE plpgsql VOLATILE STRICT
SET search_path = pg_catalog, pg_temp
SET TimeZone = 'UTC' SET DateStyle = 'ISO, MDY' SET IntervalStyle = postgres  -- as in bytes_of()
SET extra_float_digits = 1 SET bytea_output = hex SET lc_monetary = 'C'
SET client_min_messages = warning SET debug_print_plan = off
SET row_security = off  -- a policy raises an error instead of hiding rows
AS $$
DECLARE
  _query pg_catalog.text;
BEGIN
  RETURN NEXT NULL;  -- see stage_change()
  FOREACH _query IN ARRAY _queries LOOP
    RETURN QUERY EXECUTE _query;
    PERFORM pg_catalog.set_config('search_path', 'pg_catalog, pg_temp', true);  -- a cast can change it
  END LOOP;
EXCEPTION WHEN insufficient_privilege THEN
  RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', DETAIL = SQLERRM, HINT = 'Use DELETE, or a role that no privilege or policy restricts.',
    MESSAGE = format('cannot truncate table %s because it has an outbox and role %s cannot read all its rows', _table, current_user);
END
$$;

-- stage_truncation: stages a tombstone for each row that TRUNCATE is about to remove.
--
-- Returns:   whether the trigger has to fire.
-- Errors:    as outbox_queries() and read_removed_keys().
--
-- The body is parsed when the function is created, so the writing role needs no USAGE on the schema.
CREATE OR REPLACE FUNCTION pgcursus_internal.stage_truncation(_table regclass, _topic text)
RETURNS boolean
LANGUAGE sql VOLATILE
RETURN (SELECT bool_or(pgcursus_internal.stage_change(_topic, 'TRUNCATE', _table, NULL, r.change, pgcursus_internal.saved_lastval()))
          FROM pgcursus_internal.read_removed_keys(_table, pgcursus_internal.outbox_queries(_table, _topic, 'TRUNCATE')) AS r (change));

-- publish_rows: the trigger function of outbox(): moves the staged change of its row, or those of a TRUNCATE, to the outbox.
--
-- Arguments: the topic and, in a row trigger, the outbox's settings.
-- Returns:   NULL.
-- Errors:    object_not_in_prerequisite_state if the trigger lacks its condition; not_null_violation for a NULL key if deletes
--            are published; insufficient_privilege if the table's owner may not publish; and as publish().
-- Tables:    staged_changes, outbox_records (written), and as outbox_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.publish_rows()
RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _topic  pgcursus_internal.topic_definitions;
  _change pgcursus_internal.staged_changes;
  _id     bigint;
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  _topic := outbox_topic(TG_RELID, TG_ARGV[0]);
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    PERFORM check_log_not_removed(_topic.log_id, _topic.name);
  END IF;
  -- A rejection fails the application's own statement, so triggers are stopped later than other publishers.
  IF pg_sequence_last_value('storage_over_limit') > 0 THEN
    PERFORM check_storage_limit(_percent => 125);
  END IF;

  IF TG_OP = 'TRUNCATE' THEN
    FOR _change IN  -- PostgreSQL stores the result on disk beyond work_mem
      DELETE FROM staged_changes s
       WHERE (s.xid, s.table_id, s.topic, s.operation) = (pg_current_xact_id(), TG_RELID, TG_ARGV[0], TG_OP)
      RETURNING s.*
    LOOP
      _id := enqueue_change(_topic, _change);
    END LOOP;
  ELSE
    _change := take_staged_change(TG_RELID, TG_ARGV[0], TG_OP, CASE TG_OP WHEN 'DELETE' THEN OLD.ctid ELSE NEW.ctid END::text);
    IF _change.record_id IS NOT NULL AND _change.key IS NULL AND TG_ARGV[1]::jsonb -> 'events' ? 'delete' THEN
      RAISE EXCEPTION USING ERRCODE = 'not_null_violation',
        MESSAGE = format('cannot publish a row of table %s to topic "%s" because its key is NULL', TG_RELID::regclass, _topic.name),
        DETAIL = 'The outbox publishes deletes, and a tombstone needs a key.';
    END IF;
    _id := enqueue_change(_topic, _change);
  END IF;
  IF _id IS NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('cannot publish table %s to topic "%s" because its triggers are incomplete', TG_RELID::regclass, _topic.name),
      HINT = 'Call pgcursus.outbox() for the table again, or pgcursus.drop_outbox().';
  ELSIF pg_sequence_last_value('outbox_relay_idle') = 1 THEN
    PERFORM notify_relay();
  END IF;
  RETURN NULL;
END
$$;

-- take_staged_change (private): removes and returns the staged change of a row.
--
-- Returns:   a change without IDs if there is none.
-- Tables:    staged_changes (written).
--
-- At SERIALIZABLE, an index scan takes a predicate lock on a page into which other transactions insert, and would make unrelated
-- transactions of the application fail. ON CONFLICT finds the row without one.
CREATE OR REPLACE FUNCTION pgcursus_internal.take_staged_change(_table regclass, _topic text, _operation text, _row text)
RETURNS pgcursus_internal.staged_changes
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _change staged_changes;
  _ctid   tid;
BEGIN
  IF current_setting('transaction_isolation') = 'serializable' THEN
    INSERT INTO staged_changes AS s (xid, table_id, topic, operation, row_id) VALUES (pg_current_xact_id(), _table, _topic, _operation, _row)
        ON CONFLICT ON CONSTRAINT staged_changes_pkey DO UPDATE SET record_id = s.record_id
    RETURNING s.ctid INTO _ctid;
    DELETE FROM staged_changes s WHERE s.ctid = _ctid RETURNING s.* INTO _change;
  ELSE
    DELETE FROM staged_changes s
     WHERE (s.xid, s.table_id, s.topic, s.operation, s.row_id) = (pg_current_xact_id(), _table::oid, _topic, _operation, _row)
    RETURNING s.* INTO _change;
  END IF;
  RETURN _change;
END
$$;

-- enqueue_change (private): inserts the tombstone and the record of a staged change into the outbox.
--
-- Returns:   the ID of the last record; NULL if there is none.
CREATE OR REPLACE FUNCTION pgcursus_internal.enqueue_change(
  _topic pgcursus_internal.topic_definitions, _change pgcursus_internal.staged_changes)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _headers CONSTANT bytea := column_headers(convert_from(_change.headers, 'UTF8'));
  _id bigint;
BEGIN
  IF _change.tombstone_id IS NOT NULL THEN
    _id := enqueue_trigger_record(_topic, _change.tombstone_id, _change.removed_key, NULL, _headers);
  END IF;
  IF _change.record_id IS NOT NULL THEN
    _id := enqueue_trigger_record(_topic, _change.record_id, _change.key, _change.payload, _headers);
  END IF;
  RETURN _id;
END
$$;

-- column_headers (private): the headers of a record for the value of an outbox's headers column.
--
-- Arguments: _json  the value as JSON.
-- Returns:   as header_block(). A value that header_block() rejects becomes the value of one header named
--            pgcursus-invalid-headers, so that the application's write succeeds and nothing is lost.
CREATE OR REPLACE FUNCTION pgcursus_internal.column_headers(_json text)
RETURNS bytea
LANGUAGE plpgsql STABLE STRICT
AS $$
BEGIN
  RETURN header_block(nullif(_json::jsonb, 'null'));
EXCEPTION WHEN data_exception OR feature_not_supported OR program_limit_exceeded THEN
  RETURN header_block(jsonb_build_object('pgcursus-invalid-headers', _json));
END
$$;

-- enqueue_trigger_record (private): inserts one record of a table's outbox into outbox_records.
--
-- Arguments: _topic; _id  from stage_change(); _key, _payload, _headers.
-- Returns:   _id.
-- Errors:    as admit_record().
-- Tables:    outbox_records (written).
--
-- All records of a key go to one partition, even with the round_robin partitioner or an empty key.
CREATE OR REPLACE FUNCTION pgcursus_internal.enqueue_trigger_record(
  _topic pgcursus_internal.topic_definitions, _id bigint, _key bytea, _payload bytea, _headers bytea)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _bytes     CONSTANT int := admit_record(_topic.name, _topic.max_batch_bytes, record_size(_key, _payload, _headers),
                                          int_at(_headers, 1), _min_in_sync => _topic.min_in_sync_replicas);
  _partition CONSTANT int := choose_partition(
    _topic.partitioner, _topic.partition_count,
    CASE WHEN _topic.partitioner <> 'murmur2' THEN partition_of_key(_key, _topic.partition_count) END, _key);
BEGIN
  INSERT INTO outbox_records (id, xid, log_id, partition, byte_count, key, payload, headers, topic)
  OVERRIDING SYSTEM VALUE
  VALUES (_id, pg_current_xact_id(), _topic.log_id, _partition, _bytes, _key, _payload, _headers, _topic.name);
  RETURN _id;
END
$$;
