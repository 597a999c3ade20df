-- expand_run: expands a run of consecutive numbers that is represented by its first.
--
-- Arguments: _numbers  all the numbers, or only the first; _count  the length of the run.
-- Returns:   all of them.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.expand_run(_numbers bigint[], _count int)
RETURNS bigint[]
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN cardinality(_numbers) < _count
              THEN ARRAY(SELECT _numbers[1] + i FROM generate_series(0, _count - 1) i)
              ELSE _numbers END
$$;
