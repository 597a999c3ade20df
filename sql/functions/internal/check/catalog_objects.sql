-- catalog_objects: lists the functions and views of both schemas, as PostgreSQL's catalog has them.
--
-- Arguments: _with_checksums  false: omit them, which is faster and locks no table.
-- Returns:   rows for schema_objects. A dump and a restore do not change them.
-- Tables:    pg_proc, pg_class (read).
--
-- Each rotation changes the view newest_batches. The settings are those that change the text of a view.
CREATE OR REPLACE FUNCTION pgcursus_internal.catalog_objects(_with_checksums boolean)
RETURNS SETOF pgcursus_internal.schema_objects
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp SET quote_all_identifiers = off SET standard_conforming_strings = on
SET DateStyle = 'ISO, MDY' SET IntervalStyle = postgres SET TimeZone = 'UTC' SET bytea_output = hex SET extra_float_digits = 1
AS $$
  SELECT o.name, o.kind, encode(sha256(convert_to(o.definition, 'UTF8')), 'hex'), current_setting('server_version_num')::int / 10000
    FROM (SELECT p.oid::regprocedure::text AS name, 'function' AS kind,
                 CASE WHEN _with_checksums
                      THEN concat_ws(' ', pg_get_function_arguments(p.oid), pg_get_function_result(p.oid), p.prosecdef, p.proisstrict,
                                     p.provolatile, p.proparallel, p.proleakproof, p.proconfig, p.prosrc) END AS definition
            FROM pg_proc p
           WHERE p.pronamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)
           UNION ALL
          SELECT c.oid::regclass::text, 'view',
                 CASE WHEN c.relname = 'newest_batches' THEN ''
                      WHEN _with_checksums  -- a restore can add aliases and spaces, and remove parentheses
                      THEN concat_ws(' ', c.reloptions, ARRAY(SELECT a.attname FROM pg_attribute a WHERE a.attrelid = c.oid ORDER BY a.attnum),
                                     regexp_replace(pg_get_viewdef(c.oid, true) COLLATE "C", ' AS [a-z0-9_"]+| ', '', 'g')) END
            FROM pg_class c
           WHERE c.relnamespace IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)
             AND c.relkind = 'v') o
$$;
