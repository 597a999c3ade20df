-- Writing the queries that convert the rows of a table with an outbox.
--
-- Problem
--   The columns to publish can be renamed and widened, so a trigger cannot have a fixed query. Reading the catalog for each row
--   would cost more than its record. The writing role runs the query, and may be unable to call key_of() or bytes_of().
--
-- Design
--   outbox_queries() checks the outbox and writes the queries, once for each statement. They use only PostgreSQL's own
--   functions. column_conversions() has the rules of bytes_of() as expressions.
--
-- Invariants
--   * A column gives the same key as key_of() gives for its value, and a composite key the same as for a ROW of its columns.
--     tests/sql/outbox/keys.sql compares them for every type.
--   * A query returns one array: the key that the change removes, and the key, payload and headers of the new row.

-- outbox_queries: checks that an outbox is sound, and returns the queries that convert the rows of one statement.
--
-- Arguments: _table  the table with the outbox; for TRUNCATE, it may be one of its partitions; _topic; _operation  as TG_OP.
-- Returns:   the queries for convert_row() or read_removed_keys(). NULL for the TRUNCATE of a detached partition.
-- Errors:    object_not_in_prerequisite_state if the outbox is not sound; serialization_failure if it has changed since the
--            transaction's snapshot; feature_not_supported for TRUNCATE above READ COMMITTED.
--
-- It is declared IMMUTABLE, so that PostgreSQL calls it when it prepares the trigger's condition, once for each statement and
-- partition (TriggerEnabled() in trigger.c). The result cannot change during the statement, which has locked the table.
CREATE OR REPLACE FUNCTION pgcursus_internal.outbox_queries(_table regclass, _topic text, _operation text)
RETURNS text[]
LANGUAGE plpgsql IMMUTABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  IF _operation = 'TRUNCATE' THEN
    RETURN truncation_queries(_table, _topic);
  END IF;
  RETURN row_queries(_table, sound_outbox(_table, _topic), _operation);
END
$$;

-- sound_outbox (private): returns a table's outbox, or raises the error that fails the write.
CREATE OR REPLACE FUNCTION pgcursus_internal.sound_outbox(_source regclass, _topic text)
RETURNS pgcursus_internal.table_outbox
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _outbox table_outbox;
BEGIN
  LOCK TABLE schema_gate IN ACCESS SHARE MODE;  -- before any other table; see sql/lock.sql
  IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
    IF is_outbox_outdated(_source, _topic) THEN
      RAISE EXCEPTION USING ERRCODE = 'serialization_failure', HINT = 'Run the transaction again.',
        MESSAGE = format('table %s or its outbox was changed after the snapshot of this transaction', _source);
    END IF;
  END IF;
  _outbox := current_outbox(_source, _topic);
  IF _outbox.problem IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', HINT = _outbox.remedy,
      MESSAGE = format('cannot publish table %s to topic "%s" because %s', _source, _topic, _outbox.problem);
  END IF;
  RETURN _outbox;
END
$$;

-- row_queries (private): the two queries of convert_row(), which have the old row as $1 and the new one as $2.
CREATE OR REPLACE FUNCTION pgcursus_internal.row_queries(_source regclass, _outbox pgcursus_internal.table_outbox, _operation text)
RETURNS text[]
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _key_conversion CONSTANT text := key_conversion(_source, _outbox);
  _old_key CONSTANT text := format(_key_conversion, column_list('$1', _outbox.key_columns));
  _new_key CONSTANT text := format(_key_conversion, column_list('$2', _outbox.key_columns));
  _conversion text;
  _payload    text;
  _queries    text[];
BEGIN
  IF _operation = 'DELETE' THEN
    RETURN array_fill(format('SELECT ARRAY[%s, NULL, NULL, %s]', _old_key, headers_expression('$1', _outbox)), ARRAY[2]);
  END IF;
  FOREACH _conversion IN ARRAY payload_conversions(_source, _outbox) LOOP
    _payload := format(_conversion, payload_value('$2', _outbox));
    _queries := _queries || format(
      'SELECT ARRAY[%s, %s, %s, %s] %s',
      CASE WHEN _operation = 'UPDATE' AND 'delete' = ANY (_outbox.events) THEN format('nullif(%s, %s)', _old_key, _new_key) ELSE 'NULL' END,
      _new_key, _payload, headers_expression('$2', _outbox),
      CASE WHEN _operation = 'UPDATE' AND _outbox.columns IS NOT NULL
           THEN format('WHERE (%s, %s) IS DISTINCT FROM (%s, %s)', _old_key, format(_conversion, payload_value('$1', _outbox)), _new_key, _payload) END);
  END LOOP;
  RETURN _queries;
END
$$;

-- truncation_queries (private): the queries of read_removed_keys(), one for each table that it has to read.
--
-- Those are the truncated table, and its partitions that are newer than the outbox and so have no trigger for TRUNCATE.
CREATE OR REPLACE FUNCTION pgcursus_internal.truncation_queries(_table regclass, _topic text)
RETURNS text[]
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _source CONSTANT regclass := outbox_source(_table, _topic);
  _outbox table_outbox;
  _key    text;
BEGIN
  IF current_setting('transaction_isolation') IN ('repeatable read', 'serializable') THEN
    RAISE EXCEPTION USING ERRCODE = 'feature_not_supported', HINT = 'Use READ COMMITTED, or DELETE.',
      MESSAGE = format('cannot truncate table %s at isolation level %s because it has an outbox', _table,
                       upper(current_setting('transaction_isolation') COLLATE "C")),
      DETAIL = 'TRUNCATE would also remove rows that the snapshot does not show, and they would get no tombstones.';
  ELSIF _source IS NULL THEN
    RETURN NULL;
  END IF;
  _outbox := sound_outbox(_source, _topic);
  _key := format(key_conversion(_source, _outbox), column_list('r.*', _outbox.key_columns));
  RETURN ARRAY(
    SELECT format('SELECT ARRAY[%s, NULL, NULL, %s] FROM ONLY %s r', _key, headers_expression('r.*', _outbox), p.relid)
      FROM table_and_partitions(_table) p
     WHERE p.relkind <> 'p'
       AND (p.relid = _table OR NOT EXISTS (SELECT FROM outbox_triggers(p.relid) t WHERE t.topic = _topic AND t.event = 'truncate')));
END
$$;

-- key_conversion (private): the format of the expression that converts the list of an outbox's key columns to bytes.
CREATE OR REPLACE FUNCTION pgcursus_internal.key_conversion(_source regclass, _outbox pgcursus_internal.table_outbox)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN CASE WHEN _outbox.key_columns IS NULL THEN 'NULL::bytea'
              WHEN cardinality(_outbox.key_columns) > 1 THEN 'convert_to(jsonb_build_array(%s)::text, ''UTF8'')'
              ELSE (column_conversions(output_function(_source, _outbox.key_columns[1])))[1] END;
END
$$;

-- payload_conversions (private): as column_conversions(), for the value of payload_value().
--
-- A jsonb column is published as its text, so that a string keeps its quotes, and null is no tombstone.
CREATE OR REPLACE FUNCTION pgcursus_internal.payload_conversions(_source regclass, _outbox pgcursus_internal.table_outbox)
RETURNS text[]
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _output CONSTANT regproc := output_function(_source, _outbox.payload);
BEGIN
  RETURN column_conversions(CASE WHEN _output = 'jsonb_out'::regproc THEN 'json_out'::regproc ELSE _output END);
END
$$;

-- column_conversions (private): the formats of two expressions that convert a value as bytes_of() does.
--
-- Arguments: _output  the output function of its type, which a domain shares with its base type; NULL: it is a row.
-- Returns:   the second is for a value that makes the first fail; see convert_row().
CREATE OR REPLACE FUNCTION pgcursus_internal.column_conversions(_output regproc)
RETURNS text[]
LANGUAGE plpgsql IMMUTABLE
AS $$
BEGIN
  IF _output = 'byteaout'::regproc THEN
    RETURN array_fill('%s::bytea'::text, ARRAY[2]);
  ELSIF _output IN ('textout'::regproc, 'varcharout'::regproc, 'bpcharout'::regproc, 'json_out'::regproc) THEN
    RETURN array_fill('convert_to(%s::text, ''UTF8'')'::text, ARRAY[2]);
  END IF;
  RETURN ARRAY['convert_to(to_jsonb(%s) #>> ''{}'', ''UTF8'')', 'convert_to(to_json(%s)::text, ''UTF8'')'];
END
$$;

-- output_function (private): the output function of a column's type; NULL without a column.
CREATE OR REPLACE FUNCTION pgcursus_internal.output_function(_table regclass, _column text)
RETURNS regproc
LANGUAGE plpgsql STABLE STRICT
AS $$
BEGIN
  RETURN (SELECT y.typoutput FROM pg_attribute a JOIN pg_type y ON y.oid = a.atttypid WHERE a.attrelid = _table AND a.attname = _column::name);
END
$$;

-- payload_value (private): the expression for what an outbox publishes of a row: one column, several, or the row.
CREATE OR REPLACE FUNCTION pgcursus_internal.payload_value(_row text, _outbox pgcursus_internal.table_outbox)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN _outbox.payload IS NOT NULL THEN column_list(_row, ARRAY[_outbox.payload])
              WHEN _outbox.columns IS NOT NULL THEN format('(SELECT (c.*)::record FROM (SELECT %s) c)', column_list(_row, _outbox.columns))
              ELSE _row END
$$;

-- headers_expression (private): the expression for the headers column of a row, as the bytes of its JSON.
CREATE OR REPLACE FUNCTION pgcursus_internal.headers_expression(_row text, _outbox pgcursus_internal.table_outbox)
RETURNS text
LANGUAGE sql STABLE
AS $$
  SELECT CASE WHEN _outbox.headers IS NULL THEN 'NULL'
              ELSE format('convert_to(to_json(%s)::text, ''UTF8'')', column_list(_row, ARRAY[_outbox.headers])) END
$$;

-- column_list (private): the references to columns of a row, separated by commas.
CREATE OR REPLACE FUNCTION pgcursus_internal.column_list(_row text, _columns text[])
RETURNS text
LANGUAGE plpgsql STABLE STRICT
AS $$
DECLARE
  _column text;
  _list   text;
BEGIN
  FOREACH _column IN ARRAY _columns LOOP
    _list := concat_ws(', ', _list, format('(%s).%I', _row, _column));
  END LOOP;
  RETURN _list;
END
$$;
