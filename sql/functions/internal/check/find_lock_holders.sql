-- find_lock_holders: finds the sessions and prepared transactions that block an object with an advisory lock.
--
-- Arguments: _waits  true: watch the locks until their state is clear, for at most eight seconds;
--                    false: compare them with this session's previous call, and return a lock at most once a minute.
-- Returns:   one row per holder:
--            pid      NULL for a prepared transaction;
--            role     the login role, or the role that prepared the transaction;
--            application, address  NULL if unknown; the address needs pg_read_all_stats;
--            objects  the first few that it has locked; has_partition  whether it blocks appends;
--            remedy   the statement that releases the locks.
-- Tables:    as sample_advisory_locks() and name_advisory_locks().
--
-- Every broker calls it every two seconds on one connection. See docs/internals/locking.md#finding-lock-holders.
CREATE OR REPLACE FUNCTION pgcursus_internal.find_lock_holders(_waits boolean)
RETURNS TABLE (pid int, role text, application text, address text, objects text, has_partition boolean, remedy text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _now CONSTANT pg_catalog.timestamptz := clock_timestamp();
  -- The time at which each sign is due. Under '', the earliest time of the next lookup of names.
  _before CONSTANT pg_catalog.jsonb := CASE WHEN NOT _waits THEN nullif(current_setting('pgcursus.lock_signs', true), '')::jsonb END;
  _after  pg_catalog.jsonb;
  _next   pg_catalog.timestamptz := (_before ->> '')::timestamptz;
  _due    pg_catalog.jsonb;  -- rows of the sample
  _sample int := 1;
BEGIN
  SELECT jsonb_object_agg(s.sign, CASE WHEN d.is_due THEN _now + interval '1 minute' ELSE t.at END),
         jsonb_agg(to_jsonb(s) || jsonb_build_object('due_at', t.at)) FILTER (WHERE d.is_due)
    INTO _after, _due
    FROM sample_advisory_locks() s,
         coalesce((_before ->> s.sign)::timestamptz, s.due_at, _now + interval '8 seconds') AS t (at),
         LATERAL (SELECT CASE WHEN _waits THEN s.due_at IS NULL OR t.at < clock_timestamp() + interval '1 second'
                              ELSE greatest(t.at, _next) <= clock_timestamp() END) AS d (is_due);
  IF _due IS NOT NULL THEN
    WITH due AS MATERIALIZED (
      SELECT r.value, (r.value ->> 'class')::int AS class, (r.value ->> 'key')::bigint AS key FROM jsonb_array_elements(_due) r)
    SELECT jsonb_agg(d.value || jsonb_build_object('object', coalesce(n.object, 'an object that does not exist yet')))
      INTO _due
      FROM due d
      LEFT JOIN name_advisory_locks(ARRAY(SELECT k.class FROM due k), ARRAY(SELECT k.key FROM due k),
                                    CASE WHEN NOT _waits THEN 250000 END) n
             ON n.key = d.key AND n.class IS NOT DISTINCT FROM d.class
     WHERE n.object IS NOT NULL OR d.value -> 'blocks_broker' = 'true';
    _next := _now + (clock_timestamp() - _now) * 100;  -- the application's own locks cost at most 1 % of the time
  END IF;
  IF NOT _waits THEN
    PERFORM set_config('pgcursus.lock_signs', (coalesce(_after, '{}') || jsonb_build_object('', _next))::text, false);
  END IF;

  -- pg_locks is not a consistent snapshot, so a sign must also be in several samples in a row.
  WHILE _due IS NOT NULL
        AND (_sample < 5 OR EXISTS (SELECT FROM jsonb_array_elements(_due) r WHERE (r ->> 'due_at')::timestamptz > clock_timestamp()))
  LOOP
    PERFORM pg_sleep(CASE WHEN _waits THEN 0.1 ELSE 0.01 END);
    _due := (SELECT jsonb_agg(r) FROM jsonb_array_elements(_due) r WHERE r ->> 'sign' IN (SELECT s.sign FROM sample_advisory_locks() s));
    _sample := _sample + 1;
  END LOOP;

  RETURN QUERY
  SELECT h.pid, min(h.role), min(h.application), min(h.address),
         array_to_string((array_agg(DISTINCT left(h.object, 600)))[:5], ', ')
           || CASE WHEN count(DISTINCT h.object) > 5 THEN format(' and %s more', count(DISTINCT h.object) - 5) ELSE '' END,
         bool_or(h.class IS NULL AND h.key > partition_lock_key(0, 0)),
         CASE WHEN h.pid IS NULL THEN format('ROLLBACK PREPARED %L;', h.gid) ELSE format('SELECT pg_terminate_backend(%s);', h.pid) END
    FROM jsonb_to_recordset(_due) AS h (class int, key bigint, pid int, gid text, role text, application text, address text, object text)
   GROUP BY h.pid, h.gid
   ORDER BY h.pid, h.gid;
END
$$;
