-- reads() returns the number of rows and index entries of a table that a query reads.
CREATE FUNCTION pg_temp.entries(_table regclass) RETURNS numeric LANGUAGE sql AS $$
  SELECT pg_stat_get_xact_tuples_returned(_table) + sum(pg_stat_get_xact_tuples_returned(i.indexrelid))
    FROM pg_index i WHERE i.indrelid = _table
$$;
CREATE FUNCTION pg_temp.reads(_table regclass, _query text) RETURNS int LANGUAGE plpgsql AS $$
DECLARE
  _before CONSTANT numeric := pg_temp.entries(_table);
BEGIN
  EXECUTE _query;
  RETURN pg_temp.entries(_table) - _before;
END
$$;
