-- live_broker_keys: returns the lock_key of every live broker.
--
-- Tables:    pg_locks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.live_broker_keys()
RETURNS int[]
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN ARRAY(SELECT l.objid::int
                 FROM pg_catalog.pg_locks l
                WHERE l.locktype = 'advisory' AND l.classid = 1885823844 AND l.objsubid = 2 AND l.granted
                  AND l.database = (SELECT d.oid FROM pg_catalog.pg_database d WHERE d.datname = pg_catalog.current_database()));
END
$$;
