-- The triggers of outbox(), which publish the changes of an application's table.
--
-- Problem
--   One SECURITY DEFINER trigger could convert the row and publish it. But the conversion calls the casts of the columns' types,
--   which any user can define, and those would run with the rights of pgcursus. A trigger without those rights cannot write to
--   the outbox.
--
--   The last record of each key must also match the table's row, or compaction keeps the wrong one. PostgreSQL does not fire
--   AFTER triggers in the order of the changes, if statements are nested or rows swap their keys.
--
--   Each firing reads the outbox's definition and checks its rights, which costs far more than a record. Caching both between
--   row triggers leaves a row of a large INSERT three times as expensive as with statement triggers.
--
-- Design
--   There are two triggers. collect_rows() converts the row as the role that writes it, and leaves text in a setting.
--   publish_rows() reads that setting as the owner of pgcursus. enqueue_row_change() tracks the row versions of each key within
--   the transaction, and corrects the order. outbox/table_rights.sql decides who may publish.
--
--   An outbox that publishes only inserts has a second pair of triggers, which fires once for each statement. A large COPY does
--   not fit into one setting, and collect_rows() has no privilege to call a function for each chunk of rows. In this pair,
--   publish_rows() therefore fires first, and opens a cursor that publishes the setting whenever collect_rows() fetches from
--   it; see open_chunk_cursor().
--
-- Invariants
--   * collect_rows() calls nothing in the schema, and publish_rows() runs no code of the application.
--   * publish_rows() trusts the setting, or opens the cursor, only if its collect_rows() trigger is enabled, because any role
--     can write a setting.
--   * An inserted row fires either the row triggers or the statement triggers, whose conditions are complementary (outbox()).
--   * All records of a key go to one partition (enqueue_trigger_record()).

-- collect_rows: a trigger function of outbox(): converts the changed row, or all rows of an INSERT or TRUNCATE, to text.
--
-- Arguments: the trigger arguments that outbox() sets.
-- Returns:   NULL. It leaves a two-dimensional text array for publish_rows() in a setting. Each change has six
--            elements: old version, old key, new version, new key, payload, headers. A version identifies a tuple as
--            table/filenode/ctid/xmin. Keys and payloads have the form that column_bytes() takes; headers are JSON.
--            The rows of an INSERT have no versions, and go to the cursor of open_chunk_cursor() instead.
-- Errors:    serialization_failure if the outbox or the primary key has changed since the transaction's snapshot. For
--            TRUNCATE: insufficient_privilege or feature_not_supported if the transaction cannot read every row. For INSERT:
--            object_not_in_prerequisite_state if a cast has replaced the cursor.
-- Tables:    the source (read, for TRUNCATE).
--
-- Conversion to JSON calls the casts of the columns' types, which can be any user's code. This part therefore runs with
-- the rights of the role that writes the rows. That role may have no rights in the schema, so this function calls
-- nothing in it.
CREATE OR REPLACE FUNCTION pgcursus_internal.collect_rows()
RETURNS trigger
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
-- One value must always give the same bytes, as in bytes_of().
SET TimeZone = 'UTC'
SET DateStyle = 'ISO, MDY'
SET IntervalStyle = postgres
SET extra_float_digits = 1
SET bytea_output = hex
SET lc_monetary = 'C'
SET client_min_messages = warning SET debug_print_plan = off  -- the role may not be allowed to read the rows
AS $$
#print_strict_params off
DECLARE
  _chunk_bytes CONSTANT int := 1048576;  -- bounds the memory of an INSERT, and makes the cost of the checks negligible
  -- The setting's name includes the trigger depth, so a statement that another trigger runs between the two triggers cannot
  -- overwrite it.
  _setting CONSTANT pg_catalog.text := format('pgcursus.rows_%s_%s', pg_trigger_depth(), md5(TG_ARGV[0]));
  _is_bulk CONSTANT boolean := TG_LEVEL = 'STATEMENT' AND TG_OP = 'INSERT';
  _path    CONSTANT pg_catalog.text := 'pg_catalog, pg_temp';  -- set again after any user's code, which can change it
  _named   CONSTANT pg_catalog.text[] := TG_ARGV[2]::text[];
  _is_partition boolean;
  _is_detached  boolean;
  _index   pg_catalog.oid;
  _indkey  pg_catalog.int2vector;
  _count   int;
  _roles   pg_catalog.text[];  -- for each of _attnums: key, payload or headers
  _attnums smallint[];
  _kind         pg_catalog.text;  -- as in column_bytes()
  _key_kind     pg_catalog.text;
  _payload_kind pg_catalog.text;
  -- Expressions in which %1$s stands for the row.
  _column  pg_catalog.text;
  _key     pg_catalog.text;
  _payload pg_catalog.text;
  _headers pg_catalog.text;
  -- Their values.
  _old_key_json pg_catalog.text;
  _new_key_json pg_catalog.text;
  _payload_json pg_catalog.text;
  _headers_json pg_catalog.text;
  _table   pg_catalog.regclass;
  _part    pg_catalog.text[];
  _changes pg_catalog.text[];
  _ignored pg_catalog.text;  -- an assignment does not start the executor, as PERFORM does
  -- For the rows of an INSERT.
  _secrets   pg_catalog.text[];  -- the result of open_chunk_cursor()
  _publisher pg_catalog.refcursor;
  _response  pg_catalog.text;
  _inserted  pg_catalog.refcursor;
  _has_row   boolean;
  _bytes     int := 0;
BEGIN
  IF _is_bulk THEN  -- before any cast can read the secrets
    _secrets := string_to_array(current_setting(_setting, true), ',');
    _publisher := _secrets[3];
    _ignored := set_config(_setting, '', true);
  END IF;
  -- PostgreSQL fires the current triggers, which an old snapshot does not show.
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    PERFORM FROM pg_trigger t JOIN pg_trigger o ON (o.tgrelid, o.tgargs) = (TG_RELID, t.tgargs)
      WHERE t.tgrelid = TG_RELID AND t.tgname = TG_NAME
     HAVING count(*) > 0 AND bool_or(CASE WHEN o.xmax <> 0 THEN pg_xact_status(  -- the xid8 of the transaction that changed it
              (pg_current_xact_id()::text::bigint + age(pg_current_xact_id()::xid) - age(o.xmax))::text::xid8) END = 'committed') IS NOT TRUE;
    IF NOT FOUND THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure', HINT = 'Run the transaction again.',
        MESSAGE = format('the outbox of table %s was changed after the snapshot of this transaction', TG_RELID::regclass);
    END IF;
  END IF;
  SELECT t.tgparentid <> 0 INTO _is_partition
    FROM pg_trigger t
    JOIN pg_trigger o ON (o.tgrelid, o.tgtype, o.tgargs) = (TG_RELID, t.tgtype, t.tgargs)
   WHERE t.tgrelid = TG_RELID AND t.tgname = TG_NAME AND CASE WHEN _is_bulk THEN o.tgname < t.tgname ELSE o.tgname > t.tgname END
     AND o.tgenabled IN ('A', CASE current_setting('session_replication_role') WHEN 'replica' THEN 'R' ELSE 'O' END::"char")
   LIMIT 1;
  IF NOT FOUND THEN
    RETURN NULL;  -- without a publisher, the rows would be visible to a role that may not be allowed to read the table
  ELSIF TG_OP = 'TRUNCATE' THEN  -- only row triggers are inherited from a partitioned table
    SELECT r.tgparentid <> 0 INTO _is_partition
      FROM pg_trigger t
      JOIN pg_trigger r ON (r.tgrelid, r.tgargs) = (TG_RELID, t.tgargs) AND r.tgtype & 1 = 1
     WHERE t.tgrelid = TG_RELID AND t.tgname = TG_NAME
     LIMIT 1;
    _is_detached := NOT FOUND;
  END IF;

  IF _named <> '{}' THEN
    SELECT array_agg(r.role), array_agg(t.tgattr[0]) INTO _roles, _attnums
      FROM unnest(_named) AS r (role)
      JOIN pg_trigger t ON t.tgrelid = TG_RELID AND t.tgargs = decode(TG_ARGV[0] || E'\\000' || r.role || E'\\000', 'escape');
  END IF;
  IF 'key' <> ALL (_named) THEN
    SELECT i.indexrelid, i.indkey, i.indnkeyatts INTO _index, _indkey, _count FROM pg_index i WHERE i.indrelid = TG_RELID AND i.indisprimary;
    IF _is_partition THEN  -- a primary key that only this partition has does not identify a row of the whole table
      PERFORM FROM pg_inherits h WHERE h.inhrelid = _index;
    END IF;
    IF FOUND THEN
      IF pg_index_has_property(_index, 'index_scan') IS NULL THEN
        RAISE EXCEPTION USING ERRCODE = 'serialization_failure', HINT = 'Run the transaction again.',
          MESSAGE = format('the primary key of table %s was changed after the snapshot of this transaction', TG_RELID::regclass);
      END IF;
      _roles := _roles || array_fill('key'::text, ARRAY[_count]);
      _attnums := _attnums || _indkey[:_count - 1];
    END IF;
  END IF;
  FOR _n IN 1 .. coalesce(cardinality(_attnums), 0) LOOP
    -- The current name, which a query of pg_attribute would not give above READ COMMITTED.
    _column := '(%1$s).' || replace(quote_ident(
      (pg_identify_object_as_address('pg_class'::regclass, TG_RELID, _attnums[_n])).object_names[3]), '%', '%%');
    IF _roles[_n] = 'headers' THEN
      _headers := 'to_json(' || _column || ')';
    ELSIF _roles[_n] = 'key' AND _count > 1 THEN
      _key := concat_ws(', ', _key, _column);
    ELSE
      -- A domain has the output function of its base type.
      SELECT CASE y.typoutput WHEN 'byteaout'::regproc THEN 'b' WHEN 'json_out'::regproc THEN 'j'
                              WHEN 'jsonb_out'::regproc THEN 'j' ELSE 't' END
        INTO _kind
        FROM pg_attribute a
        JOIN pg_type y ON y.oid = a.atttypid
       WHERE a.attrelid = TG_RELID AND a.attnum = _attnums[_n];
      IF _roles[_n] = 'key' THEN
        _key := 'to_json(' || _column || ')';
        _key_kind := _kind;
      ELSE
        _payload := 'to_json(' || _column || ')';
        _payload_kind := _kind;
      END IF;
    END IF;
  END LOOP;
  IF _count > 1 THEN
    _key := 'json_build_array(' || _key || ')';
    _key_kind := 'j';
  END IF;
  IF 'payload' <> ALL (_named) THEN
    _payload := 'to_json(%1$s)';
    _payload_kind := 'r';
  END IF;

  IF _is_detached THEN
    NULL;  -- a detached partition keeps its TRUNCATE triggers
  ELSIF _payload IS NULL OR (_key IS NULL AND ('key' = ANY (_named) OR TG_OP IN ('DELETE', 'TRUNCATE'))) THEN
    RAISE WARNING USING HINT = 'Call pgcursus.outbox() or pgcursus.drop_outbox() for the table.',
      MESSAGE = format('%s on table %s is not published to topic "%s" because the key or payload column was dropped',
                       TG_OP, TG_RELID::regclass, TG_ARGV[0]);
  ELSIF _is_bulk THEN
    -- The profiler of plpgsql_check analyzes the text again after OPEN, and would fail to find the transition table.
    OPEN _inserted NO SCROLL FOR EXECUTE CASE WHEN _inserted IS NOT NULL THEN 'SELECT' ELSE
      format(concat('SELECT ', coalesce(_key, 'NULL'), ', ', _payload, ', ', coalesce(_headers, 'NULL'), ' FROM inserted r'), 'r.*') END;
    LOOP
      FETCH _inserted INTO _new_key_json, _payload_json, _headers_json;
      _ignored := pg_catalog.set_config('search_path', _path, true);
      _has_row := FOUND;
      IF _has_row THEN
        _part := array_append(
          _part, ARRAY[NULL, NULL, NULL, _key_kind || _new_key_json, _payload_kind || _payload_json, _headers_json]::text);
        _bytes := _bytes + octet_length(_part[cardinality(_part)]);
        CONTINUE WHEN _bytes < _chunk_bytes;
      END IF;
      EXIT WHEN _part IS NULL;
      _ignored := set_config(_setting, _secrets[1], true);
      FETCH _publisher INTO _response;
      _ignored := pg_catalog.set_config('search_path', _path, true);
      IF (_response = _secrets[2]) IS NOT TRUE THEN
        RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
          MESSAGE = format('the cursor of the outbox of table %s was replaced', TG_RELID::regclass);
      END IF;
      _ignored := set_config(_setting, concat(_secrets[1], '{', array_to_string(_part, ','), '}'), true);
      FETCH _publisher INTO _response;
      _ignored := set_config(_setting, '', true);
      EXIT WHEN NOT _has_row;
      _part := NULL;
      _bytes := 0;
    END LOOP;
    CLOSE _inserted;
  ELSIF TG_OP <> 'TRUNCATE' THEN
    EXECUTE format('SELECT %s, %s, %s, %s',
                   coalesce(CASE WHEN TG_OP <> 'INSERT' THEN format(_key, '$1') END, 'NULL'),
                   coalesce(CASE WHEN TG_OP <> 'DELETE' THEN format(_key, '$2') END, 'NULL'),
                   coalesce(CASE WHEN TG_OP <> 'DELETE' THEN format(_payload, '$2') END, 'NULL'),
                   coalesce(format(_headers, CASE TG_OP WHEN 'DELETE' THEN '$1' ELSE '$2' END), 'NULL'))
       INTO _old_key_json, _new_key_json, _payload_json, _headers_json USING OLD, NEW;
    _ignored := pg_catalog.set_config('search_path', _path, true);
    _changes := ARRAY[ARRAY[
      CASE WHEN TG_OP <> 'INSERT' THEN format('%s/%s/%s/%s', TG_RELID, pg_relation_filenode(TG_RELID), OLD.ctid, OLD.xmin) END,
      _key_kind || _old_key_json,
      CASE WHEN TG_OP <> 'DELETE' THEN format('%s/%s/%s/%s', TG_RELID, pg_relation_filenode(TG_RELID), NEW.ctid, NEW.xmin) END,
      _key_kind || _new_key_json, _payload_kind || _payload_json, _headers_json]];
  ELSIF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
    RAISE EXCEPTION USING ERRCODE = 'feature_not_supported', HINT = 'Use READ COMMITTED, or DELETE.',
      MESSAGE = format('cannot truncate table %s at isolation level %s because it has an outbox', TG_RELID::regclass,
                       upper(current_setting('transaction_isolation') COLLATE "C")),
      DETAIL = 'TRUNCATE would also remove rows that the snapshot does not show, and they would get no tombstones.';
  ELSE
    -- The table itself, and partitions that were added after outbox() and so have no TRUNCATE triggers.
    FOR _table IN
      SELECT TG_RELID
       UNION
      SELECT p.relid
        FROM pg_partition_tree(TG_RELID) p
       WHERE p.isleaf AND NOT EXISTS (SELECT FROM pg_trigger t WHERE t.tgrelid = p.relid AND t.tgname = TG_NAME)
    LOOP
      IF NOT has_table_privilege(_table, 'SELECT') OR row_security_active(_table) THEN
        RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', HINT = 'Truncate it as its owner, or use DELETE.',
          MESSAGE = format('cannot truncate table %s because it has an outbox and role %s cannot read all its rows',
                           _table, current_user);
      END IF;
      EXECUTE format('SELECT array_agg(ARRAY[format(''%%s/%%s/%%s/%%s'', $1, pg_relation_filenode($1), r.ctid, r.xmin),'
                     ' $2 || %s::text, NULL, NULL, NULL, %s::text]) FROM ONLY %s r',
                     format(_key, 'r.*'), coalesce(format(_headers, 'r.*'), 'NULL'), _table)
         INTO _part USING _table::oid, _key_kind;
      _ignored := pg_catalog.set_config('search_path', _path, true);
      _changes := _changes || _part;
    END LOOP;
  END IF;
  IF _is_bulk THEN
    CLOSE _publisher;
  ELSE
    _ignored := set_config(_setting, coalesce(_changes::text, '{}'), true);
  END IF;
  RETURN NULL;
END
$$;

-- publish_rows: a trigger function of outbox(): publishes the changes that collect_rows() converts.
--
-- Arguments: the trigger arguments that outbox() sets.
-- Returns:   NULL.
-- Errors:    object_not_in_prerequisite_state without the trigger of collect_rows(); serialization_failure if that trigger
--            has changed since the transaction's snapshot; as publish_changes().
-- Tables:    as publish_changes().
CREATE OR REPLACE FUNCTION pgcursus_internal.publish_rows()
RETURNS trigger
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET array_nulls = on
AS $$
#print_strict_params off
DECLARE
  _setting CONSTANT pg_catalog.text := format('pgcursus.rows_%s_%s', pg_trigger_depth(), md5(TG_ARGV[0]));
  _is_bulk CONSTANT boolean := TG_LEVEL = 'STATEMENT' AND TG_OP = 'INSERT';
  _changes CONSTANT pg_catalog.text := nullif(current_setting(_setting, true), '');
  _collector  pg_catalog.oid;
  _changed_by pg_catalog.xid;
  _ignored    pg_catalog.text;
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  SELECT o.oid, o.xmax INTO _collector, _changed_by
    FROM pg_trigger t
    LEFT JOIN pg_trigger o
      ON (o.tgrelid, o.tgtype, o.tgargs) = (TG_RELID, t.tgtype, t.tgargs) AND o.tgfoid = 'collect_rows()'::regprocedure
     AND CASE WHEN _is_bulk THEN o.tgname > t.tgname ELSE o.tgname < t.tgname END
     AND o.tgenabled IN ('A', CASE current_setting('session_replication_role') WHEN 'replica' THEN 'R' ELSE 'O' END::"char")
   WHERE t.tgrelid = TG_RELID AND t.tgname = TG_NAME
   LIMIT 1;
  IF current_setting('transaction_isolation') <> 'read committed' THEN  -- as in collect_rows(), which may not have fired
    IF NOT FOUND OR (CASE WHEN _changed_by <> 0 THEN pg_xact_status(
         (pg_current_xact_id()::text::bigint + age(pg_current_xact_id()::xid) - age(_changed_by))::text::xid8) END) = 'committed' THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure', HINT = 'Run the transaction again.',
        MESSAGE = format('the outbox of table %s was changed after the snapshot of this transaction', TG_RELID::regclass);
    END IF;
  END IF;
  -- Any role can write the setting, so trust it only if collect_rows() does.
  IF _collector IS NULL OR (_changes IS NULL AND NOT _is_bulk) THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format('an outbox trigger of table %s is missing or disabled', TG_RELID::regclass),
      HINT = 'Call pgcursus.outbox() for the table again.';
  ELSIF _is_bulk THEN
    _ignored := set_config(_setting, open_chunk_cursor(TG_RELID, TG_ARGV[0], _setting), true);
  ELSE
    _ignored := set_config(_setting, '', true);
    _ignored := publish_changes(TG_RELID, TG_ARGV[0], TG_ARGV[1]::text[], _changes::text[]);
  END IF;
  RETURN NULL;
END
$$;

-- open_chunk_cursor (private): opens the cursor through which collect_rows() publishes the rows of one INSERT.
--
-- Arguments: _table; _topic; _setting  the name of the setting that each FETCH reads.
-- Returns:   two random secrets, the request and the response, and the cursor's name, separated by commas.
-- Errors:    none.
-- Tables:    none.
--
-- PostgreSQL checks the privilege EXECUTE when it starts a query (ExecInitFunc()), so any role can fetch from the cursor.
-- That includes the casts that collect_rows() calls, and they could also replace the cursor. They do not know the secrets:
--   * If the setting is the request, FETCH returns the response. This proves to collect_rows() that the cursor is genuine.
--   * If the setting is the request followed by changes, FETCH publishes those. This proves that collect_rows() has set it.
CREATE OR REPLACE FUNCTION pgcursus_internal.open_chunk_cursor(_table regclass, _topic text, _setting text)
RETURNS text
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _random   CONSTANT text := gen_random_uuid()::text;
  _request  CONSTANT text := left(_random, 18);
  _response CONSTANT text := right(_random, 18);
  _cursor   refcursor;
BEGIN
  OPEN _cursor NO SCROLL FOR
  SELECT CASE WHEN current_setting(_setting) = _request THEN _response ELSE publish_chunk(_table, _topic, _setting, _request)::text END
    FROM (SELECT generate_series(1, 2147483647)) fetches;  -- in FROM, generate_series() would store all its rows first
  RETURN concat_ws(',', _request, _response, _cursor);
END
$$;

-- publish_chunk (private): publishes the inserted rows in a setting, for a FETCH from the cursor of open_chunk_cursor().
--
-- Arguments: _table, _topic, _setting; _request  the secret that must precede the rows.
-- Returns:   as publish_changes().
-- Errors:    insufficient_privilege without the secret; as publish_changes().
-- Tables:    as publish_changes().
CREATE OR REPLACE FUNCTION pgcursus_internal.publish_chunk(_table regclass, _topic text, _setting text, _request text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
SET array_nulls = on
AS $$
DECLARE
  _chunk CONSTANT pg_catalog.text := current_setting(_setting);
BEGIN
  IF NOT starts_with(_chunk, _request) THEN
    RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege',
      MESSAGE = format('only the outbox triggers of table %s may fetch from this cursor', _table);
  END IF;
  RETURN publish_changes(_table, _topic, '{insert}', substr(_chunk, length(_request) + 1)::text[]);
END
$$;

-- publish_changes (private): publishes changes with the rights of the table's owner, regardless of the role that has made them.
--
-- Arguments: _table  the table or partition; _topic_name, _events  those of the outbox; _changes  from collect_rows().
-- Returns:   the id of the last record of the last change, or NULL. Callers assign it, which is cheaper than PERFORM.
-- Errors:    insufficient_privilege when the table's owner may not publish; and as publish().
-- Tables:    as enqueue_row_change().
CREATE OR REPLACE FUNCTION pgcursus_internal.publish_changes(_table regclass, _topic_name text, _events text[], _changes text[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _topic   topic_definitions;
  _change  text[];
  _old_key bytea;
  _new_key bytea;
  _headers bytea;
  _id      bigint;
BEGIN
  IF _changes = '{}' THEN
    RETURN NULL;
  END IF;
  _topic := outbox_topic(_table, _topic_name);
  IF current_setting('transaction_isolation') <> 'read committed' THEN
    PERFORM check_log_not_removed(_topic.log_id, _topic.name);
  END IF;
  -- A rejection fails the application's own statement, so triggers are stopped later than other publishers.
  IF pg_sequence_last_value('storage_over_limit') > 0 THEN
    PERFORM check_storage_limit(_percent => 125);
  END IF;
  FOREACH _change SLICE 1 IN ARRAY _changes LOOP
    _old_key := column_bytes(_change[2]);
    _new_key := column_bytes(_change[4]);
    _headers := column_headers(_change[6]);
    IF _old_key IS DISTINCT FROM _new_key AND _old_key IS NOT NULL AND 'delete' = ANY (_events) THEN
      _id := enqueue_row_change(_topic, _table, _events, _old_key, _change[1], NULL, NULL, _headers);
    END IF;
    IF _events = '{insert}' OR (_change[3] IS NOT NULL AND _new_key IS NULL) THEN
      _id := enqueue_trigger_record(_topic, NULL, _new_key, column_bytes(_change[5]), _headers, NULL);
    ELSIF _change[3] IS NOT NULL THEN
      _id := enqueue_row_change(_topic, _table, _events, _new_key, CASE WHEN _old_key = _new_key THEN _change[1] END,
                                _change[3], column_bytes(_change[5]), _headers);
    END IF;
  END LOOP;
  IF pg_sequence_last_value('outbox_relay_idle') = 1 THEN
    PERFORM notify_relay();
  END IF;
  RETURN _id;
END
$$;

-- column_bytes (private): the key or payload for a value that collect_rows() has converted.
--
-- Arguments: _value  a letter followed by the value as JSON: b for bytea, j for json and jsonb, t for other types, r
--                    for a whole row. NULL for NULL.
-- Returns:   the text of a json or jsonb value, and for other types the bytes that bytes_of() gives; NULL for NULL.
-- Errors:    none.
-- Tables:    none.
--
-- The type json accepts values that jsonb and the JSON operators reject: \u0000, lone surrogates, huge numbers. Values
-- of type json and jsonb are therefore not parsed, and a row, composite or array that jsonb rejects is returned as its
-- JSON text.
CREATE OR REPLACE FUNCTION pgcursus_internal.column_bytes(_value text)
RETURNS bytea
LANGUAGE plpgsql STABLE STRICT
AS $$
DECLARE
  _kind CONSTANT text := left(_value, 1);
  _json CONSTANT text := substr(_value, 2);
BEGIN
  IF _kind = 'b' THEN
    RETURN decode(substr(_json::json #>> '{}', 3), 'hex');
  ELSIF _kind = 'j' THEN
    RETURN convert_to(_json, 'UTF8');
  ELSIF _kind = 't' AND left(_json, 1) NOT IN ('{', '[') THEN
    RETURN convert_to(_json::json #>> '{}', 'UTF8');
  END IF;
  BEGIN
    RETURN convert_to(_json::jsonb::text, 'UTF8');
  EXCEPTION WHEN data_exception OR feature_not_supported OR program_limit_exceeded THEN
    RETURN convert_to(_json, 'UTF8');
  END;
END
$$;

-- column_headers (private): the headers of a record for the value of an outbox's headers column.
--
-- Arguments: _json  the value as JSON.
-- Returns:   as header_block(). A value that header_block() rejects becomes the value of one header named
--            pgcursus-invalid-headers, so that the application's write succeeds and nothing is lost.
-- Errors:    none.
-- Tables:    none.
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

-- enqueue_row_change (private): publishes the change of one key, so that the key's last record matches the table's row.
--
-- Arguments: _topic; _table  the table or partition; _events  the outbox's events; _key  not NULL;
--            _old  the row version with this key that was removed, or NULL;
--            _new  the row version with this key that was added, or NULL; both in the format of collect_rows();
--            _payload  the new version's payload; _headers.
-- Returns:   the id of the key's last record.
-- Errors:    as enqueue_trigger_record().
-- Tables:    outbox_key_states, outbox_records (written).
--
-- Between transactions, row locks and the unique index order the changes of a key. Within a transaction, AFTER triggers
-- do not report them in order:
--   * A statement that a trigger runs is reported before the statement that fired the trigger. The removal of a version
--     can therefore arrive before its addition. The removal reserves outbox ids, so that the late addition still sorts
--     before it.
--   * When rows swap keys, a key gets its new row before it loses the old one. It gets a tombstone only if no version
--     that this transaction added is still live.
-- outbox_key_states.versions maps each live version to the id of its record, and each removed version whose addition
-- has not been seen to an array of reserved ids, highest first.
--
-- The state is read by INSERT ... ON CONFLICT and updated by ctid. Unlike an index scan these take no predicate locks,
-- which would make unrelated SERIALIZABLE transactions of the application fail.
CREATE OR REPLACE FUNCTION pgcursus_internal.enqueue_row_change(
  _topic pgcursus_internal.topic_definitions, _table regclass, _events text[], _key bytea, _old text, _new text, _payload bytea,
  _headers bytea)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _state_id CONSTANT bytea := sha256(
    convert_to(format('%s %s %s %s ', pg_current_xact_id(), extract(epoch FROM now()), _topic.log_id,
                      coalesce(pg_partition_root(_table), _table)::oid), 'UTF8') || _key);
  _ctid         tid;
  _versions     jsonb;
  _last_id      bigint;
  _is_tombstone boolean;
  _repeat_id    bigint;
  _reserved     jsonb;  -- not NULL: the new version has been removed already
  _id           bigint;
BEGIN
  INSERT INTO outbox_key_states AS k (id) VALUES (_state_id)
      ON CONFLICT (id) DO UPDATE SET last_id = k.last_id WHERE pg_column_size(k.versions) < 1800
  RETURNING k.ctid, k.versions, k.last_id, k.is_tombstone, k.repeat_id
       INTO _ctid, _versions, _last_id, _is_tombstone, _repeat_id;
  IF NOT FOUND THEN
    -- Many rows share this key, so it does not identify a row. Tracking them all would take quadratic time.
    RETURN enqueue_trigger_record(_topic, NULL, _key, _payload, _headers, _state_id);
  END IF;

  IF _repeat_id IS NOT NULL THEN  -- this change supersedes the repeated record
    DELETE FROM outbox_records s WHERE s.id = _repeat_id;
    _repeat_id := NULL;
  END IF;
  IF jsonb_typeof(_versions -> _new) = 'array' THEN
    _id := (_versions -> _new ->> 0)::bigint;
    _reserved := (_versions -> _new) - 0;
    _versions := _versions - _new;
  END IF;
  IF _versions ? _old THEN
    _versions := _versions - _old;
  ELSIF _old IS NOT NULL AND age(split_part(_old, '/', 4)::xid) > 0 THEN  -- added by an earlier transaction
    _versions := _versions || jsonb_build_object(_old, '[]'::jsonb);
  ELSIF _old IS NOT NULL THEN
    -- Reserve one id per enclosing statement, plus a few for cascades and volatile functions, which pg_trigger_depth()
    -- does not count.
    _versions := _versions || jsonb_build_object(_old, coalesce(_reserved, (
      SELECT jsonb_agg(r.id ORDER BY r.id DESC)
        FROM (SELECT nextval('outbox_records_id_seq') FROM generate_series(1, pg_trigger_depth() + 3)) AS r (id))));
  END IF;
  IF _new IS NOT NULL THEN
    _id := enqueue_trigger_record(_topic, _id, _key, _payload, _headers, _state_id);
    _is_tombstone := _is_tombstone AND _id < _last_id;
    _last_id := greatest(_last_id, _id);
  END IF;

  IF _new IS NOT NULL AND _reserved IS NULL THEN
    _versions := _versions || jsonb_build_object(_new, _id);
  ELSE
    -- Without the update event, or after a rewrite of the table, a version may be gone without having been reported.
    SELECT max(v.value::bigint) INTO _id
      FROM jsonb_each(_versions) v
     WHERE jsonb_typeof(v.value) = 'number' AND 'update' = ANY (_events)
       AND pg_relation_filenode(split_part(v.key, '/', 1)::oid)::text = split_part(v.key, '/', 2);
    IF _id IS NULL AND 'delete' = ANY (_events) AND (_new IS NULL OR NOT _is_tombstone) THEN
      _last_id := enqueue_trigger_record(_topic, NULL, _key, NULL, _headers, _state_id);
      _is_tombstone := true;
    ELSIF _id < _last_id THEN  -- the last record belongs to a removed version: repeat the live one
      SELECT s.payload, s.headers INTO _payload, _headers FROM outbox_records s WHERE s.id = _id;
      IF FOUND THEN
        _repeat_id := enqueue_trigger_record(_topic, NULL, _key, _payload, _headers, _state_id);
      END IF;
    END IF;
  END IF;
  UPDATE outbox_key_states k
     SET (versions, last_id, is_tombstone, repeat_id) = (_versions, _last_id, _is_tombstone, _repeat_id)
   WHERE k.ctid = _ctid;
  RETURN _last_id;
END
$$;

-- enqueue_trigger_record (private): inserts one record of a table's outbox trigger into the outbox.
--
-- Arguments: _topic, _key, _payload, _headers;
--            _id            an id of outbox_records that the caller has reserved; NULL: the next one;
--            _key_state_id  the row of outbox_key_states that the relay deletes with the record, or NULL.
-- Returns:   the record's id.
-- Errors:    as admit_record().
-- Tables:    outbox_records (written).
--
-- All records of a key go to one partition, even with the round_robin partitioner or an empty key.
CREATE OR REPLACE FUNCTION pgcursus_internal.enqueue_trigger_record(
  _topic pgcursus_internal.topic_definitions, _id bigint, _key bytea, _payload bytea, _headers bytea, _key_state_id bytea)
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
  _id := coalesce(_id, nextval('outbox_records_id_seq'));
  INSERT INTO outbox_records (id, xid, log_id, partition, byte_count, key, payload, headers, topic, key_state_id)
  OVERRIDING SYSTEM VALUE
  VALUES (_id, pg_current_xact_id(), _topic.log_id, _partition, _bytes, _key, _payload, _headers, _topic.name, _key_state_id);
  RETURN _id;
END
$$;
