-- Connectors: what a source would delete, and the row at which it has failed.
--
-- Problem
--   A source deletes each row that it publishes, including the columns that it does not publish. Its administrator must learn
--   that beforehand, but neither a broker nor the schema's owner may read the table.
--
-- Design
--   inspect_source() begins a step and calls the table's gateway as a step does, but with a negative number of rows.
--   take_table_rows() then counts the rows as the table's owner, and names the first. end_source_inspection() returns that
--   result as an error, which undoes whatever else the owner's code has done. connector_effects() adds the lost columns and the
--   cascades from the catalogs.
--
-- Invariants
--   * An inspection changes nothing, and leaves no lock behind.
--   * An inspection holds an advisory lock of the class connector, so terminate_overdue_connectors() ends one that ignores
--     its timeout.

-- connector_effects: returns what creating or altering a connector would destroy. Only a source has such effects.
--
-- Arguments: _action  create, alter or amend; _name, _config  as in change_connector().
-- Returns:   kind  rows, columns or cascade; name  of the table, the lost columns or the referencing table; count  of the rows.
--            No row if the connector has this table already, and loses no further column.
-- Errors:    as check_connector() and inspect_source().
-- Tables:    connector_definitions, system catalogs (read), and as inspect_source().
CREATE OR REPLACE FUNCTION pgcursus_internal.connector_effects(_action text, _name text, _config jsonb)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _old       CONSTANT pg_catalog.jsonb := (SELECT c.config FROM connector_definitions c WHERE c.name = _name AND _action <> 'create');
  _settings  pgcursus_internal.connector_settings;
  _table     pg_catalog.oid;
  _lost      pg_catalog.text[];
  _count     bigint;
BEGIN
  IF _action <> 'create' AND _old IS NULL THEN
    PERFORM raise_error('connector_not_found', jsonb_build_object(
      'connector', _name, 'reason', format('connector "%s" does not exist', left(_name, 200))));
  ELSIF _action = 'amend' THEN
    _config := jsonb_strip_nulls(_old || _config);
  END IF;
  PERFORM check_connector(_name, _config);
  _settings := connector_settings(_config);
  IF _settings.type <> 'source' THEN
    RETURN;
  END IF;
  _table := (find_connector_object(_settings)).object;
  _lost := unpublished_columns(_table, _settings.key_column, _settings.payload_column);
  IF _old ->> 'table' = _settings.object_name AND _lost <@ unpublished_columns(_table, _old ->> 'key.column', _old ->> 'payload.column') THEN
    RETURN;
  END IF;

  _count := (inspect_source(_settings, 2147483647)).row_count;
  RETURN QUERY
  SELECT 'rows', _settings.object_name, _count,
         CASE WHEN _count = 0 THEN format('Table "%s" is empty now. The connector deletes each later row as it publishes it.', _settings.object_name)
              ELSE format('The connector deletes the %s of table "%s", and all later ones, as it publishes them.',
                          counted(_count, 'row'), _settings.object_name) END,
         _count > 0;
  RETURN QUERY
  SELECT 'columns', l.names, NULL::bigint, format('These columns are not published, so their values are lost: %s.', l.names), false
    FROM array_to_string(_lost, ', ') AS l (names)
   WHERE _lost <> '{}';
  RETURN QUERY SELECT e.* FROM cascade_effects(_table) e;
END
$$;

-- describe_source_row: names the row that a source moves next, for an error message; NULL if that is not possible.
--
-- Tables:    as inspect_source().
CREATE OR REPLACE FUNCTION pgcursus_internal.describe_source_row(_settings pgcursus_internal.connector_settings)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN 'row ' || left((inspect_source(_settings, 1)).first_row, 300);
EXCEPTION WHEN OTHERS OR query_canceled OR assert_failure THEN
  RETURN NULL;  -- the step's own error matters more
END
$$;

-- unpublished_columns (private): returns the quoted names of the columns of a table and its descendants that no record has.
--
-- Arguments: _table; _key, _payload  as in take_table_rows().
-- Tables:    pg_inherits, pg_attribute (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.unpublished_columns(_table oid, _key text, _payload text)
RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
SET quote_all_identifiers = off
AS $$
  WITH RECURSIVE tables (oid) AS (
    SELECT _table UNION SELECT i.inhrelid FROM tables t JOIN pg_inherits i ON i.inhparent = t.oid
  )
  SELECT ARRAY(SELECT quote_ident(a.attname)
                 FROM tables t
                 JOIN pg_attribute a ON a.attrelid = t.oid AND a.attnum > 0 AND NOT a.attisdropped
                WHERE a.attname IS DISTINCT FROM _key AND a.attname IS DISTINCT FROM _payload
                GROUP BY a.attname
               HAVING _payload IS NOT NULL OR NOT bool_or(t.oid = _table)  -- the row as JSON lacks a descendant's own columns
                ORDER BY min(a.attnum), a.attname)
$$;

-- inspect_source (private): reads a source's table with the privileges and settings of a step.
--
-- Arguments: _max_count  the most rows to count; at least 1.
-- Returns:   row_count; first_row  as in table_inspection_statement().
-- Errors:    as begin_connector_step() and run_in_gateway().
-- Tables:    as begin_connector_step(), but all changes are undone.
CREATE OR REPLACE FUNCTION pgcursus_internal.inspect_source(
  _settings pgcursus_internal.connector_settings, _max_count int, OUT row_count bigint, OUT first_row text)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _result text;
BEGIN
  PERFORM pg_advisory_xact_lock_shared(lock_class('connector'), hashtext(''));  -- no connector has that name
  PERFORM begin_connector_step(_settings);
  PERFORM run_in_gateway(NULL::text, format(', NULL::text, %s', -_max_count),
                         'SELECT end_source_inspection(g.result), 0::bigint FROM gateway g');
EXCEPTION
  WHEN SQLSTATE 'PC003' THEN
    GET STACKED DIAGNOSTICS _result = PG_EXCEPTION_DETAIL;
    PERFORM pg_advisory_unlock_all();  -- session-level locks of the owner's code
    row_count := convert_from((_result::bytea[])[1], 'UTF8')::bigint;
    first_row := convert_from((_result::bytea[])[2], 'UTF8');
  WHEN OTHERS OR query_canceled OR assert_failure THEN
    PERFORM pg_advisory_unlock_all();
    RAISE;
END
$$;

-- end_source_inspection (private): passes the gateway's result to inspect_source().
--
-- Errors:    always PC003.
--
-- It runs with the settings of the table's owner.
CREATE OR REPLACE FUNCTION pgcursus_internal.end_source_inspection(_result bytea[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
  RAISE SQLSTATE 'PC003' USING DETAIL = _result::text;
END
$$;

-- cascade_effects (private): returns the tables whose rows are deleted or changed with those of a table, by foreign keys.
--
-- Tables:    pg_constraint (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.cascade_effects(_table oid)
RETURNS SETOF pgcursus_internal.effect
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
  WITH RECURSIVE reached (oid, deletes) AS (
    SELECT _table, true
     UNION
    SELECT k.conrelid, k.confdeltype = 'c'
      FROM reached r
      JOIN pg_constraint k ON k.confrelid = r.oid AND k.confdeltype IN ('c', 'n', 'd') AND k.conparentid = 0
     WHERE r.deletes
  )
  SELECT 'cascade', r.oid::regclass::text, NULL::bigint,
         format('A foreign key also %s the referencing rows of table %s, which are not published.',
                CASE WHEN bool_or(r.deletes) THEN 'deletes' ELSE 'changes' END, r.oid::regclass), false
    FROM reached r
   WHERE r.oid <> _table
   GROUP BY r.oid
   ORDER BY r.oid::regclass::text COLLATE "C"
$$;
