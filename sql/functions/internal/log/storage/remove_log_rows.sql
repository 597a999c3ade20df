-- remove_log_rows: deletes the next chunk of a removed log's rows from one table.
--
-- Arguments: _table  its primary key begins with log_id; _log_id; _after  where the previous chunk ended, initially NULL.
-- Returns:   removed  rows deleted, at most 500; last_key  the primary key of the last one, NULL when finished.
-- Errors:    none.
-- Tables:    _table (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_log_rows(
  _table regclass, _log_id bigint, _after jsonb, OUT removed bigint, OUT last_key jsonb)
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _max_rows CONSTANT int := 500;
  _key      text;  -- the columns after log_id
  _bound    text := 'true';
BEGIN
  PERFORM 'PRAGMA:disable:security_warnings';  -- the names are quoted
  SELECT string_agg(quote_ident(a.attname), ', ' ORDER BY k.n) INTO STRICT _key
    FROM pg_index i
   CROSS JOIN LATERAL unnest(i.indkey) WITH ORDINALITY AS k (attnum, n)
    JOIN pg_attribute a ON a.attrelid = _table AND a.attnum = k.attnum
   WHERE i.indrelid = _table AND i.indisprimary AND k.n BETWEEN 2 AND i.indnkeyatts;
  IF _after IS NOT NULL THEN
    _bound := format('(%1$s) > (SELECT %1$s FROM jsonb_populate_record(NULL::%2$s, $2))', _key, _table);
  END IF;
  EXECUTE format(
    'WITH deleted AS (
       DELETE FROM %2$s
        WHERE ctid = ANY (ARRAY(SELECT ctid FROM %2$s WHERE log_id = $1 AND %3$s ORDER BY %1$s LIMIT $3))
       RETURNING %1$s
     )
     SELECT (SELECT count(*) FROM deleted), (SELECT to_jsonb(d) FROM deleted d ORDER BY %1$s OFFSET $3 - 1)',
    _key, _table, _bound)
    INTO removed, last_key USING _log_id, _after, _max_rows;
END
$$;
