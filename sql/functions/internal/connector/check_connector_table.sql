-- check_connector_table: validates the table of a source connector.
--
-- Errors:    as reject_connector(), for an unknown column or for another role's code.
-- Tables:    system catalogs (read).
--
-- The triggers, row security policies and rules of the table and its partitions, and the casts of its columns to JSON,
-- run as the table's owner. So do the AFTER triggers of the tables that its foreign key actions change. Their functions
-- must be SECURITY DEFINER or belong to a role with the owner's privileges.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_connector_table(
  _table oid, _owner name, _settings pgcursus_internal.connector_settings)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM reject_connector('column "%s" of table "%s" does not exist', c, _settings.object_name)
     FROM unnest(ARRAY[_settings.key_column, _settings.payload_column, _settings.order_column]) c
    WHERE c IS NOT NULL
      AND NOT EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = _table AND a.attname = c AND a.attnum > 0);
  PERFORM reject_connector('table "%s" would run function %s of role "%s" with the privileges of role "%s"',
                           _settings.object_name, p.oid::regprocedure::text, pg_get_userbyid(p.proowner)::text, _owner::text)
     FROM pg_proc p
    WHERE NOT p.prosecdef AND NOT pg_has_role(p.proowner, _owner, 'USAGE')
      AND p.pronamespace NOT IN ('pgcursus'::regnamespace, 'pgcursus_internal'::regnamespace)
      AND p.oid = ANY (ARRAY(
        WITH RECURSIVE tables (oid) AS (
          SELECT _table UNION SELECT i.inhrelid FROM tables t JOIN pg_inherits i ON i.inhparent = t.oid
        ), cascades (oid, is_source) AS (
          SELECT t.oid, true FROM tables t
           UNION
          SELECT k.conrelid, false
            FROM cascades c
            JOIN pg_trigger g ON g.tgrelid = c.oid  -- pg_constraint has no index on the referenced table
            JOIN pg_constraint k ON k.oid = g.tgconstraint AND k.confrelid = c.oid
           WHERE k.confdeltype IN ('c', 'n', 'd') OR (k.confupdtype IN ('c', 'n', 'd') AND NOT c.is_source)
        ), types (oid) AS (
          SELECT c.reltype FROM pg_class c WHERE c.oid = _table
           UNION
          SELECT unnest(ARRAY[y.typelem, y.typbasetype] || ARRAY(SELECT a.atttypid FROM pg_attribute a WHERE a.attrelid = y.typrelid))
            FROM types t JOIN pg_type y ON y.oid = t.oid
        )
        SELECT c.castfunc FROM types t JOIN pg_cast c ON c.castsource = t.oid
         UNION ALL
        SELECT g.tgfoid  -- the bits of tgtype: 2 BEFORE, 8 DELETE, 16 UPDATE
          FROM cascades c JOIN pg_trigger g ON g.tgrelid = c.oid AND g.tgtype & 2 = 0 AND g.tgtype & 24 <> 0
         UNION ALL
        SELECT used.refobjid
          FROM tables t
          JOIN pg_depend part ON (part.refclassid, part.refobjid) = ('pg_class'::regclass, t.oid) AND part.deptype = 'a'
           AND part.classid IN ('pg_trigger'::regclass, 'pg_policy'::regclass, 'pg_rewrite'::regclass)
          JOIN pg_depend used ON (used.classid, used.objid, used.refclassid) = (part.classid, part.objid, 'pg_proc'::regclass)));
END
$$;
