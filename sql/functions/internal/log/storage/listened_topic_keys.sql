-- listened_topic_keys: the hashtext() of each name for which a session has called listen() or kv_listen(); NULL if none has.
--
-- Tables:    pg_locks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.listened_topic_keys()
RETURNS int[]
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN (SELECT array_agg(DISTINCT l.objid::int)
            FROM pg_locks l
           WHERE l.locktype = 'advisory' AND l.classid = 1885823845 AND l.objsubid = 2
             AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()));
END
$$;
