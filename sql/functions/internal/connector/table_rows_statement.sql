-- table_rows_statement: the statement that take_table_rows() executes. Its parameter is the maximum number of rows.
--
-- Arguments: as take_table_rows().
-- Tables:    pg_index, pg_attribute (read).
--
-- The statement runs with the search_path of the table's owner, where another role may have created overloads. Every
-- function and operator in it is therefore qualified.
--
-- PostgreSQL evaluates pgcursus_read only as far as it is read, so rows beyond the byte limit are not converted. OFFSET 0
-- keeps the conversion after the sort, and the rows in order.
CREATE OR REPLACE FUNCTION pgcursus_internal.table_rows_statement(_table regclass, _key text, _payload text)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
  SELECT format(
    'WITH pgcursus_read AS MATERIALIZED (
       SELECT l.table_id, l.row_id, r.key, r.payload
         FROM (SELECT t.tableoid AS table_id, t.ctid AS row_id FROM %1$s t %2$s LIMIT $1 FOR UPDATE SKIP LOCKED) l,
              LATERAL (SELECT %3$s AS key, pgcursus_internal.bytes_of(%4$s) AS payload FROM %1$s t
                        WHERE t.tableoid OPERATOR(pg_catalog.=) l.table_id AND t.ctid OPERATOR(pg_catalog.=) l.row_id OFFSET 0) r
     ), pgcursus_sizes AS (
       SELECT pg_catalog.row_number() OVER w AS position,
              pg_catalog.sum(coalesce(pg_catalog.octet_length(key), 0) OPERATOR(pg_catalog.+)
                             coalesce(pg_catalog.octet_length(payload), 0)) OVER w AS total
         FROM pgcursus_read WINDOW w AS (ROWS UNBOUNDED PRECEDING)
     ), pgcursus_chosen AS MATERIALIZED (
       SELECT r.*, pg_catalog.row_number() OVER (ROWS UNBOUNDED PRECEDING) AS position FROM pgcursus_read r
        LIMIT (SELECT s.position FROM pgcursus_sizes s
                WHERE s.total OPERATOR(pg_catalog.>=) pgcursus_internal.source_batch_bytes() LIMIT 1)
     ), pgcursus_taken AS (
       DELETE FROM %1$s t USING pgcursus_chosen c
        WHERE t.ctid OPERATOR(pg_catalog.=) ANY (ARRAY(SELECT row_id FROM pgcursus_chosen))
          AND t.tableoid OPERATOR(pg_catalog.=) c.table_id AND t.ctid OPERATOR(pg_catalog.=) c.row_id
       RETURNING c.position, c.key, c.payload
     )
     SELECT pg_catalog.array_cat(pg_catalog.array_agg(key ORDER BY position), pg_catalog.array_agg(payload ORDER BY position))
       FROM pgcursus_taken',
    _table,
    'ORDER BY ' || nullif(concat_ws(', ', 't.' || quote_ident(nullif(current_setting('pgcursus.order_column', true), '')),
                                    string_agg(format('t.%I', a.attname), ', ' ORDER BY n)), ''),
    coalesce('pgcursus_internal.bytes_of(t.' || quote_ident(_key) || ')', 'NULL::pg_catalog.bytea'),
    coalesce('t.' || quote_ident(_payload), 't.*'))
    FROM pg_index i
   CROSS JOIN generate_series(0, i.indnkeyatts - 1) n
    JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[n]
   WHERE i.indrelid = _table AND i.indisprimary
$$;
