-- has_increasing_key: tests whether a table's primary key starts with a number that increases with each INSERT.
--
-- Tables:    system catalogs (read).
--
-- That is a serial or identity column. A sequence with a cache gives each session its own range of numbers.
CREATE OR REPLACE FUNCTION pgcursus_internal.has_increasing_key(_table oid)
RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
SET quote_all_identifiers = off
AS $$
  SELECT EXISTS (
    SELECT
      FROM pg_index i
      JOIN pg_attribute a ON (a.attrelid, a.attnum) = (i.indrelid, i.indkey[0])
      JOIN pg_type t ON t.oid = a.atttypid AND t.typcategory = 'N'
      LEFT JOIN pg_attrdef e ON (e.adrelid, e.adnum) = (a.attrelid, a.attnum)
      LEFT JOIN pg_depend d ON (d.refclassid, d.refobjid, d.refobjsubid) = ('pg_class'::regclass, a.attrelid, a.attnum)
                           AND d.classid = 'pg_class'::regclass AND d.deptype = 'i'
      JOIN pg_sequence s ON s.seqrelid = d.objid
                         OR pg_get_expr(e.adbin, e.adrelid) = format('nextval(%L::regclass)', s.seqrelid::regclass)
     WHERE i.indrelid = _table AND i.indisprimary AND s.seqincrement > 0 AND s.seqcache = 1)
$$;
