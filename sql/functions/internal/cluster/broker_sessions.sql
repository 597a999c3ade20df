-- broker_sessions: the sessions of brokers in this database, as far as the caller may see them in pg_stat_activity.
--
-- Arguments: none.
-- Returns:   a row per session. incarnation identifies one run of one broker process; activity changes with each
--            statement that the session starts.
-- Errors:    none.
-- Tables:    pg_stat_activity (read).
--
-- A broker begins each statement with a comment that has its incarnation and the session's pid (broker/db/connect.c). So
-- neither a reused pid, nor a restarted broker with the same id, nor a copy of the statement in psql is mistaken for it.
CREATE OR REPLACE FUNCTION pgcursus.broker_sessions()
RETURNS TABLE (pid int, incarnation text, activity text, application_name text, wait_event_type text)
LANGUAGE sql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT a.pid, t.tag[1], a.pid || ' ' || extract(epoch FROM a.query_start), a.application_name, a.wait_event_type
    FROM pg_stat_activity a
   CROSS JOIN LATERAL regexp_match(a.query, '^/[*] broker ([0-9a-f]+) pid ([0-9]+) [*]/') AS t (tag)
   WHERE a.datname = current_database() AND t.tag[2] = a.pid::text
$$;
