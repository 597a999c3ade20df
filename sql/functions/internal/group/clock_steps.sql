-- Steps of PostgreSQL's clock, which must neither end the sessions of live group members nor keep those of dead ones.
--
-- Problem
--   Sessions and rebalances end at times on the wall clock, because SQL has no monotonic one. After a step forward, every
--   member would seem to have timed out. After a step back, a dead member would keep its partitions for that long.
--
-- Design
--   The housekeeping leader calls check_clock() every one to three seconds, with the time that its own monotonic clock has
--   measured since its last call. After a step forward, the stored times move by that step. After a step back, those in
--   the future become the present.
--
--   Any request may run between a step and its repair. A function that removes members therefore first calls
--   is_clock_in_doubt(), which compares the clock with the time of the last check. The leader publishes that time as the key
--   of an advisory lock. A table or a sequence would make an idle installation write WAL, and an unlogged sequence can be
--   unreadable after a failover.
--
-- Invariants
--   * A repair never shortens a session or a rebalance, so a mistaken one, after a delayed call, is harmless.
--   * check_clock() changes its lock last, so the clock stays in doubt if the repair fails.

-- check_clock: detects a step of the clock, and corrects the times of all groups and members.
--
-- Arguments: _elapsed_ms  the time since the caller's last successful call.
-- Tables:    group_definitions, group_members, member_heartbeats (written), and as last_clock_check().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_clock(_elapsed_ms bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _min_step   CONSTANT pg_catalog.interval := interval '3 s';  -- less may be rounding, or the delay of this call
  _now        CONSTANT pg_catalog.timestamptz := clock_timestamp();
  _checked_at CONSTANT pg_catalog.timestamptz := last_clock_check();
  _step       CONSTANT pg_catalog.interval := _now - _checked_at - _elapsed_ms * interval '1 ms';
  _second     CONSTANT bigint := floor(extract(epoch FROM _now))::bigint;
  _previous   CONSTANT bigint := extract(epoch FROM _checked_at)::bigint;
BEGIN
  IF _step > _min_step THEN
    PERFORM postpone_sessions(_step);
  ELSIF _checked_at IS NULL OR _now < _checked_at THEN  -- NULL: a new leader, for example after a failover
    PERFORM limit_sessions();
  END IF;
  IF _second IS DISTINCT FROM _previous THEN  -- the casts keep the low 32 bits, which pg_locks shows unsigned
    PERFORM pg_try_advisory_lock_shared(lock_class('clock'), _second::bit(32)::int);
    PERFORM pg_advisory_unlock_shared(lock_class('clock'), _previous::bit(32)::int);
  END IF;
END
$$;

-- is_clock_in_doubt: whether the clock may have stepped forward since check_clock(), which will then run soon.
--
-- Tables:    as last_clock_check().
--
-- Without a leader no check is to come, and the clock counts as it is.
CREATE OR REPLACE FUNCTION pgcursus_internal.is_clock_in_doubt()
RETURNS boolean
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_age CONSTANT interval := interval '5 s';  -- above IDLE_PING_INTERVAL_US in broker/cluster/housekeeping.c, and rounding
BEGIN
  RETURN coalesce(clock_timestamp() > last_clock_check() + _max_age, false);
END
$$;

-- last_clock_check (private): returns the second in which the leader last called check_clock(); NULL if no leader has.
--
-- Tables:    pg_locks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.last_clock_check()
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN (SELECT to_timestamp((max(l.objid::bigint) FILTER (WHERE l.classid = lock_class('clock')))::float8)
            FROM pg_locks l
           WHERE l.locktype = 'advisory' AND l.objsubid = 2 AND l.granted
             AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
           GROUP BY l.pid
          HAVING bool_or(l.classid = lock_class('task') AND l.objid = task_lock_key('housekeeping'))
           LIMIT 1);
END
$$;

-- postpone_sessions (private): moves the times of all groups and members forward by _step.
--
-- Tables:    group_definitions, group_members (written), and as last_heartbeat_time().
CREATE OR REPLACE FUNCTION pgcursus_internal.postpone_sessions(_step interval)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  UPDATE group_definitions g SET phase_deadline = g.phase_deadline + _step WHERE g.phase_deadline IS NOT NULL;
  UPDATE group_members m
     SET last_heartbeat = coalesce(last_heartbeat_time(m), m.last_heartbeat) + _step,
         rebalancing_since = m.rebalancing_since + _step;
  PERFORM limit_sessions();  -- for the times that were stored after the step
END
$$;

-- limit_sessions (private): corrects the times of groups and members that are later than they can be.
--
-- Tables:    group_definitions, group_members, member_heartbeats (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.limit_sessions()
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  UPDATE group_definitions g
     SET phase_deadline = least(g.phase_deadline, clock_timestamp() + interval '1 ms'
                                * (SELECT max(m.rebalance_timeout_ms) FROM members_of(g.group_id) m))
   WHERE g.phase_deadline IS NOT NULL;
  UPDATE group_members m SET rebalancing_since = clock_timestamp() WHERE m.rebalancing_since > clock_timestamp();
  UPDATE group_members m SET last_heartbeat = clock_timestamp() WHERE m.last_heartbeat > clock_timestamp();
  UPDATE member_heartbeats h SET heartbeat_at = clock_timestamp() WHERE h.heartbeat_at > clock_timestamp();
END
$$;
