-- source_change_count: the rows ever inserted into or updated in a source connector's table and its descendants.
--
-- Errors:    as find_connector_object().
-- Tables:    system catalogs and cumulative statistics (read).
--
-- It needs no privilege on the table, runs none of its code and takes no lock on it, unlike pg_relation_size(). The
-- result is only a hint: statistics lag behind commits, and can be reset or disabled.
CREATE OR REPLACE FUNCTION pgcursus_internal.source_change_count(_settings pgcursus_internal.connector_settings)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _table CONSTANT oid := (find_connector_object(_settings)).object;
BEGIN
  RETURN (
    WITH RECURSIVE tables (oid) AS (
      SELECT _table UNION SELECT i.inhrelid FROM tables t JOIN pg_inherits i ON i.inhparent = t.oid
    )
    SELECT sum(pg_stat_get_tuples_inserted(t.oid) + pg_stat_get_tuples_updated(t.oid))::bigint FROM tables t);
END
$$;
