-- format_fraction: formats nanoseconds as the fraction of a second, with 0, 3, 6 or 9 digits.
CREATE OR REPLACE FUNCTION pgcursus_internal.format_fraction(_nanos bigint)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _nanos = 0 THEN ''
         ELSE '.' || left(lpad(_nanos::text, 9, '0'),
                          CASE WHEN _nanos % 1000000 = 0 THEN 3 WHEN _nanos % 1000 = 0 THEN 6 ELSE 9 END) END
$$;
