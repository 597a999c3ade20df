-- terminate_stalled_sessions: releases the locks of frozen or disconnected brokers.
--
-- Returns:   one row per session that it tried to terminate; error is NULL on success.
-- Tables:    pg_locks (read), and as broker_sessions() and hold_high_watermarks().
--
-- Every broker calls it every two seconds on the same connection, which keeps its observations in
-- pgcursus.stalled_sessions.
--
-- No PostgreSQL timeout covers a backend that waits for the rest of a pipeline or for its client to read a result. A
-- session that holds a lock is terminated when
--   * its broker has started no statement in any session for three calls (a running broker does so every second); or
--   * it has held an advisory lock and waited for its broker, in the same statement, for five calls.
-- Counting calls instead of seconds prevents a PostgreSQL pause or a clock step from making brokers look frozen.
--
-- Terminating a backend that waits for the standby makes an unreplicated commit visible. One call therefore holds back
-- the high watermarks of its partitions, and the next call terminates it. A running backend is never terminated.
--
-- It runs with the caller's privileges, because a role may terminate its own sessions and the schema's owner may not.
CREATE OR REPLACE FUNCTION pgcursus_internal.terminate_stalled_sessions()
RETURNS TABLE (pid int, application_name text, error text)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET debug_print_plan = off
AS $$
#print_strict_params off
DECLARE
  -- Per activity: the number of calls for which it has been unchanged, and for which it has held an advisory lock
  -- while waiting for the client.
  _before CONSTANT pg_catalog.jsonb := nullif(current_setting('pgcursus.stalled_sessions', true), '')::jsonb;
  _now    pg_catalog.jsonb;
  _frozen pg_catalog.text[];
  _has_long_wait boolean;
  _commit pg_catalog.record;
BEGIN
  WITH observed AS (
    SELECT s.incarnation, s.activity, coalesce((_before -> s.activity ->> 'unchanged')::int + 1, 0) AS unchanged,
           CASE WHEN s.wait_event_type = 'Client'
                     AND s.pid IN (SELECT l.pid FROM pg_locks l WHERE l.locktype = 'advisory')
                THEN coalesce((_before -> s.activity ->> 'waiting')::int, 0) + 1
                ELSE 0 END AS waiting
      FROM broker_sessions() s)
  SELECT (SELECT jsonb_object_agg(o.activity, jsonb_build_object('unchanged', o.unchanged, 'waiting', o.waiting))
            FROM observed o),
         ARRAY(SELECT o.incarnation FROM observed o GROUP BY o.incarnation HAVING min(o.unchanged) >= 3),
         EXISTS (SELECT FROM observed o WHERE o.waiting >= 5)
    INTO _now, _frozen, _has_long_wait;
  IF _frozen = '{}' AND NOT _has_long_wait THEN
    PERFORM set_config('pgcursus.stalled_sessions', coalesce(_now::text, ''), false);
    RETURN;
  END IF;

  FOR _commit IN
    SELECT s.pid, s.activity
      FROM broker_sessions() s
      JOIN pg_stat_activity a ON a.pid = s.pid
     WHERE s.incarnation = ANY (_frozen) AND a.wait_event = 'SyncRep'
  LOOP
    IF _before -> _commit.activity -> 'is_held' IS NULL THEN
      PERFORM hold_high_watermarks(_commit.pid);
    END IF;
    _now := jsonb_set(_now, ARRAY[_commit.activity, 'is_held'], 'true');
  END LOOP;
  PERFORM set_config('pgcursus.stalled_sessions', coalesce(_now::text, ''), false);

  -- Terminate lock waiters first. Otherwise they could acquire the lock and commit while being terminated.
  FOR pid, application_name IN
    SELECT s.pid, s.application_name
      FROM broker_sessions() s
     WHERE (s.incarnation = ANY (_frozen) AND s.wait_event_type IN ('Client', 'Lock')
            AND s.pid IN (SELECT l.pid FROM pg_locks l))
        OR ((_now -> s.activity ->> 'waiting')::int >= 5 AND s.wait_event_type = 'Client'
            AND s.pid IN (SELECT l.pid FROM pg_locks l WHERE l.locktype = 'advisory'))
        OR (_before -> s.activity ? 'is_held' AND _now -> s.activity ? 'is_held')
     ORDER BY s.wait_event_type <> 'Lock'
  LOOP
    BEGIN
      PERFORM pg_terminate_backend(pid);
      error := NULL;
    EXCEPTION WHEN insufficient_privilege THEN
      error := SQLERRM;
    END;
    RETURN NEXT;
  END LOOP;
END
$$;
