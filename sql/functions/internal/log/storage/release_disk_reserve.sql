-- release_disk_reserve: drops disk_reserve. Its space is free once the transaction has committed.
--
-- Arguments: none.
-- Returns:   false when it had been released already.
-- Errors:    a warning, which brokers write to their log.
-- Tables:    disk_reserve (dropped).
--
-- Appends fail until it exists again (fail_disk_full()); producers that retry would otherwise take the space.
CREATE OR REPLACE FUNCTION pgcursus_internal.release_disk_reserve()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF to_regclass('pgcursus_internal.disk_reserve') IS NULL THEN
    RETURN false;
  END IF;
  RAISE WARNING 'the disk is full: releasing the reserve of % to free the space of deleted records',
    pg_size_pretty(pg_relation_size(to_regclass('pgcursus_internal.disk_reserve')));
  DROP MATERIALIZED VIEW disk_reserve;
  RETURN true;
END
$$;
