-- row_size_expression: an SQL expression for the space of a row, with its index entries and TOAST values.
--
-- Arguments: _table.
-- Returns:   an expression of type bigint, in which the table has the alias t.
-- Errors:    none.
-- Tables:    pg_attribute, pg_index (read).
--
-- pg_column_size() fetches no TOAST value of a column, but would fetch those of a whole row.
CREATE OR REPLACE FUNCTION pgcursus_internal.row_size_expression(_table regclass)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  -- The tuple header and line pointer, and an entry in each index.
  _overhead CONSTANT bigint := 36 + 48 * (SELECT count(*) FROM pg_index i WHERE i.indrelid = _table);
BEGIN
  RETURN (SELECT format('(%s::bigint + %s)', _overhead, string_agg(format('coalesce(pg_column_size(t.%I), 0)', a.attname), ' + '))
            FROM pg_attribute a
           WHERE a.attrelid = _table AND a.attnum > 0 AND NOT a.attisdropped);
END
$$;
