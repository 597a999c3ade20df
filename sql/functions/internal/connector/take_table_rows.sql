-- take_table_rows: deletes the first rows of a source connector's table, in primary key order, and converts them.
--
-- Arguments: _table; _key, _payload  column names; NULL: no key, and the whole row as JSON; _max_rows.
-- Returns:   the keys, followed by the payloads; NULL without rows.
-- Errors:    as check_connector_step(), and any error of the table's triggers.
-- Tables:    _table (written).
--
-- The gateway calls it as the table's owner. It keeps no position, so a row whose transaction commits late is still found.
CREATE OR REPLACE FUNCTION pgcursus_internal.take_table_rows(_table regclass, _key text, _payload text, _max_rows int)
RETURNS bytea[]
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _order text;
  _rows  bytea[];
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- plpgsql_check cannot see that the names are quoted
  PERFORM pgcursus_internal.check_connector_step(_table);
  SELECT string_agg(format('t.%I', a.attname), ', ' ORDER BY n) INTO _order
    FROM pg_index i
   CROSS JOIN generate_series(0, i.indnkeyatts - 1) n
    JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[n]
   WHERE i.indrelid = _table AND i.indisprimary;
  EXECUTE format(
    'WITH pgcursus_chosen AS MATERIALIZED (
       SELECT l.table_id, l.row_id, row_number() OVER () AS position
         FROM (SELECT t.tableoid AS table_id, t.ctid AS row_id FROM %1$s t %2$s LIMIT $1 FOR UPDATE SKIP LOCKED) l
     ), pgcursus_taken AS (
       DELETE FROM %1$s t USING pgcursus_chosen c
        WHERE t.ctid = ANY (ARRAY(SELECT row_id FROM pgcursus_chosen)) AND t.tableoid = c.table_id AND t.ctid = c.row_id
       RETURNING c.position, %3$s AS key, pgcursus_internal.bytes_of(%4$s) AS payload
     )
     SELECT array_agg(key ORDER BY position) || array_agg(payload ORDER BY position) FROM pgcursus_taken',
    _table, 'ORDER BY ' || _order,
    coalesce('pgcursus_internal.bytes_of(t.' || quote_ident(_key) || ')', 'NULL::bytea'),
    coalesce('t.' || quote_ident(_payload), 't.*'))
     INTO _rows USING _max_rows;
  RETURN _rows;
END
$$;
