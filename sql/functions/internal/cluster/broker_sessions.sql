-- broker_sessions: lists the brokers' sessions in this database, as far as pg_stat_activity shows them to the caller.
--
-- Returns:   incarnation identifies one run of a broker process; activity changes with each statement.
-- Tables:    pg_stat_activity (read).
--
-- A broker prefixes each statement with a comment that holds its incarnation and the backend's PID
-- (broker/db/connect.c). A reused PID, a restarted broker or a statement pasted into psql therefore cannot be mistaken
-- for it.
CREATE OR REPLACE FUNCTION pgcursus_internal.broker_sessions()
RETURNS TABLE (pid int, incarnation text, activity text, application_name text, wait_event_type text)
LANGUAGE sql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT a.pid, t.tag[1], a.pid || ' ' || extract(epoch FROM a.query_start), a.application_name, a.wait_event_type
    FROM pg_stat_activity a
   CROSS JOIN LATERAL regexp_match(a.query, '^/[*] broker ([0-9a-f]+) pid ([0-9]+) [*]/') AS t (tag)
   WHERE a.datname = current_database() AND t.tag[2] = a.pid::text
$$;
