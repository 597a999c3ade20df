-- Group membership: heartbeats, session timeouts, and the rebalance that follows a change of members.
--
-- Problem
--   The members of a group may use different brokers, so their heartbeats must be stored in PostgreSQL. Updating the
--   member's row for each heartbeat would leave row versions that every lookup must visit while an old snapshot exists.
--   A member must also not expire merely because its broker could not reach PostgreSQL.
--
-- Design
--   Heartbeats go to member_heartbeats, whose key ends in the time, so a backward scan finds the last one. Brokers
--   write them in batches with record_heartbeats(), and the protocols' own functions call store_heartbeat().
--
--   The table is unlogged, because the heartbeats of 1,000 idle members would write 10 GB of WAL a day. If a crash or a
--   failover has emptied it, every session begins anew.
--
--   is_member_expired() compares last_heartbeat_time() with member_expiry_cutoff(), which allows for late writes and
--   suspends expiry after a broker has reconnected. The housekeeping step expire_group_members() removes the expired
--   members, and live_members() hides them until then. rebalance_group() then starts the kind of rebalance that the
--   group's type requires. clock_steps.sql corrects the stored times if the clock is set.
--
-- Invariants
--   * store_heartbeat() runs under the lock of the member's row. remove_expired_members() checks again under that lock,
--     so it never removes a member whose heartbeat has just committed.
--   * record_heartbeats() does not lock the row of a member that has a heartbeat, because that would write WAL. A broker
--     writes a heartbeat at once if the session is about to end, and member_expiry_delay() leaves time for that.
--   * record_heartbeats() skips a locked row instead of waiting, so it cannot deadlock with a rebalance.
--   * expire_group_members() locks only the row of a queue, because workers nearly always hold its advisory lock.

-- record_heartbeats: records a batch of heartbeats that a broker has accepted.
--
-- Arguments: parallel arrays of distinct members; _ages_ms  how long ago each heartbeat has arrived.
-- Returns:   one row per member, in order: the group's generation (NULL if the member is gone), whether the heartbeat was
--            written, and the member's own session timeout. The broker resends a heartbeat whose row was locked.
-- Tables:    group_definitions (read), group_members (read, locked), member_heartbeats (written).
--
-- A broker with a stale cached generation learns the new one here.
CREATE OR REPLACE FUNCTION pgcursus_internal.record_heartbeats(_group_ids bigint[], _members text[], _ages_ms int[])
RETURNS TABLE (current_generation bigint, is_written boolean, session_timeout_ms bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 100
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _now CONSTANT pg_catalog.timestamptz := clock_timestamp();
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  RETURN QUERY
  WITH beats AS MATERIALIZED (
    SELECT b.*, _now - b.age_ms * interval '1 ms' AS heartbeat_at, k.generation, k.session_timeout_ms, l.row_id,
           CASE WHEN k.generation IS NULL THEN false
                WHEN l.row_id IS NOT NULL THEN EXISTS (SELECT FROM member_heartbeats h WHERE h.ctid = l.row_id FOR UPDATE SKIP LOCKED)
                ELSE EXISTS (SELECT FROM group_members m WHERE m.group_id = b.group_id AND m.member_id = b.member_id
                                FOR KEY SHARE SKIP LOCKED) END AS is_free
      FROM unnest(_group_ids, _members, _ages_ms) WITH ORDINALITY AS b (group_id, member_id, age_ms, ordinal)
      LEFT JOIN LATERAL (SELECT g.generation, m.session_timeout_ms
                           FROM group_definitions g
                           JOIN group_members m USING (group_id)
                          WHERE g.group_id = b.group_id AND g.registered AND m.member_id = b.member_id
                         OFFSET 0) k ON true
      LEFT JOIN LATERAL last_heartbeat_row(b.group_id, b.member_id) l ON true
  ), updated AS (
    UPDATE member_heartbeats h SET heartbeat_at = b.heartbeat_at
      FROM beats b
     WHERE b.is_free AND h.ctid = b.row_id AND h.heartbeat_at NOT BETWEEN b.heartbeat_at AND _now
  ), inserted AS (
    INSERT INTO member_heartbeats (group_id, member_id, heartbeat_at)
    SELECT b.group_id, b.member_id, b.heartbeat_at FROM beats b WHERE b.is_free AND b.row_id IS NULL
        ON CONFLICT DO NOTHING
  )
  SELECT b.generation, b.is_free, b.session_timeout_ms::bigint FROM beats b ORDER BY b.ordinal;
END
$$;

-- store_heartbeat: records a heartbeat. The caller holds the member's row lock, at READ COMMITTED.
--
-- Tables:    member_heartbeats (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_heartbeat(_group_id bigint, _member text)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  LOOP  -- a concurrent record_heartbeats() may replace the row
    UPDATE member_heartbeats b SET heartbeat_at = clock_timestamp()
     WHERE b.ctid = (SELECT l.row_id FROM last_heartbeat_row(_group_id, _member) l);
    EXIT WHEN FOUND;
    INSERT INTO member_heartbeats (group_id, member_id, heartbeat_at)
    SELECT _group_id, _member, clock_timestamp() WHERE NOT EXISTS (SELECT FROM last_heartbeat_row(_group_id, _member));
    EXIT WHEN FOUND;
  END LOOP;
END
$$;

-- last_heartbeat_time: returns the time of a member's last heartbeat or rebalance request.
--
-- Returns:   the start of the log epoch instead, if the member's heartbeats may have been lost then. NULL if that is unknown:
--            on a standby, and until a broker has begun the next epoch.
-- Tables:    member_heartbeats, log_epochs (read), and as log_epoch_is_over().
CREATE OR REPLACE FUNCTION pgcursus_internal.last_heartbeat_time(_m pgcursus_internal.group_members)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _beat_at timestamptz;
BEGIN
  IF pg_is_in_recovery() THEN
    RETURN NULL;
  END IF;
  SELECT b.heartbeat_at INTO _beat_at FROM last_heartbeat_row(_m.group_id, _m.member_id) b;
  IF NOT FOUND THEN
    IF log_epoch_is_over() THEN
      RETURN NULL;
    END IF;
    SELECT max(e.began_at) INTO _beat_at FROM log_epochs e WHERE e.began_at > _m.joined_at AND e.began_at <= clock_timestamp();
  END IF;
  RETURN greatest(_m.last_heartbeat, _beat_at);
END
$$;

-- live_members: returns the members of a group, except those that have timed out but are not removed yet.
--
-- Tables:    group_members, group_definitions, member_heartbeats (read).
--
-- A member without a session timeout of its own counts as live, because only the brokers know the default. A
-- client of a classic group that has only received its member ID (KIP-394) has no protocols, and is not a member yet.
-- The members that have missed a rebalance deadline are those that classic_group_advance() removes.
CREATE OR REPLACE FUNCTION pgcursus_internal.live_members(_group_id bigint)
RETURNS SETOF pgcursus_internal.group_members
LANGUAGE sql STABLE ROWS 10
AS $$
  SELECT m.*
    FROM pgcursus_internal.group_members m
    JOIN pgcursus_internal.group_definitions g ON g.group_id = _group_id
   WHERE m.group_id = _group_id AND pgcursus_internal.is_member_expired(m, NULL) IS NOT TRUE
     AND (m.protocols IS NOT NULL OR g.selector <> 'members' OR g.group_type IS NOT NULL)
     AND CASE WHEN g.selector <> 'members' OR g.phase_deadline IS NULL OR g.phase_deadline > clock_timestamp() THEN true
              WHEN g.phase = 'joining' THEN m.instance_id IS NOT NULL OR m.joined_generation = g.generation + 1
              ELSE m.has_synced END
  OFFSET 0  -- as a join, it would test the members of all groups if most belong to one
$$;

-- expire_group_members: housekeeping step that removes members whose session has timed out.
--
-- Arguments: _session_timeout_ms  the default for members without their own.
-- Returns:   done  the number of groups that lost members; more  whether work may remain;
--            due_ms  the time until the next member would expire; NULL: none.
-- Errors:    serialization_failure above READ COMMITTED.
-- Tables:    group_members, group_definitions (written), member_heartbeats (read).
--
-- Each group is rechecked under its lock and rebalanced once, so concurrent calls are safe. A locked group is skipped
-- until the next call. A queue is processed without its advisory lock, which some worker nearly always holds.
CREATE OR REPLACE FUNCTION pgcursus_internal.expire_group_members(_session_timeout_ms bigint)
RETURNS TABLE (done bigint, more boolean, due_ms bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _limit    CONSTANT int := 20;
  _before   pg_catalog.timestamptz := member_expiry_cutoff(_session_timeout_ms);
  _name     pg_catalog.text;
  _group    pgcursus_internal.group_definitions;
BEGIN
  done := 0;
  FOR _name IN
    SELECT DISTINCT g.name
      FROM group_members m
      JOIN group_definitions g ON g.group_id = m.group_id
     WHERE is_member_expired(m, _before)
     ORDER BY g.name
  LOOP
    SELECT g.* INTO _group FROM group_definitions g WHERE g.name = _name FOR UPDATE SKIP LOCKED;
    CONTINUE WHEN NOT FOUND;
    IF _group.selector <> 'queue' THEN
      CONTINUE WHEN NOT pg_try_advisory_xact_lock(group_lock_key(_name));
    END IF;
    IF remove_expired_members(_group.group_id, _session_timeout_ms) > 0 THEN
      PERFORM rebalance_group(_name);
      done := done + 1;
    END IF;
    EXIT WHEN done = _limit;
  END LOOP;
  more := done = _limit;
  SELECT ceil(1000 * extract(epoch FROM
           min(last_heartbeat_time(m) + member_expiry_delay(coalesce(m.session_timeout_ms, _session_timeout_ms)))
           - clock_timestamp()))::bigint
    INTO due_ms
    FROM group_members m;
  RETURN NEXT;
END
$$;

-- remove_expired_members: removes the timed-out members of a locked group and returns their number.
--
-- Tables:    group_members (written), member_heartbeats (read).
--
-- The caller rebalances. _session_timeout_ms is the default for members without their own; NULL: they stay.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_expired_members(_group_id bigint, _session_timeout_ms bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _before  timestamptz := member_expiry_cutoff(_session_timeout_ms);
  _member  group_members;
  _removed bigint := 0::bigint;
BEGIN
  FOR _member IN SELECT m.* FROM group_members m WHERE m.group_id = _group_id AND is_member_expired(m, _before) FOR UPDATE LOOP
    EXIT WHEN is_clock_in_doubt();
    -- Recheck: the previous holder of the row lock may have written a heartbeat.
    DELETE FROM group_members m WHERE m.group_id = _group_id AND m.member_id = _member.member_id AND is_member_expired(m, _before);
    _removed := _removed + FOUND::int;
  END LOOP;
  RETURN _removed;
END
$$;

-- is_group_occupied: removes the timed-out members of a locked group, and returns whether any members remain.
--
-- Tables:    as remove_expired_members() and rebalance_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.is_group_occupied(_g pgcursus_internal.group_definitions)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF remove_expired_members(_g.group_id, NULL) > 0 THEN
    PERFORM rebalance_group(_g.name);
  END IF;
  RETURN EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id);
END
$$;

-- rebalance_group: starts a new generation of a locked group, assigns its partitions and notifies the brokers.
--
-- Returns:   the new generation. For a classic group it starts the join phase and returns the current generation.
-- Tables:    group_definitions, group_members (written), and as bump_group_epoch() and consumer_group_downgrade().
--
-- Range assignment: with n partitions and m members, both sorted, each member gets n/m consecutive partitions and the
-- first n mod m members one more.
CREATE OR REPLACE FUNCTION pgcursus_internal.rebalance_group(_group text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _g          group_definitions;
  _group_id   bigint;
  _generation bigint;
  _partitions bigint;
BEGIN
  SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group;
  IF _g.group_type = 'consumer' THEN
    IF consumer_group_downgrade(_g) THEN
      RETURN begin_rebalance(_group);
    END IF;
  END IF;
  IF _g.group_type IS NOT NULL THEN
    RETURN (bump_group_epoch(_g)).generation;
  ELSIF _g.selector = 'members' THEN
    RETURN begin_rebalance(_group);
  END IF;
  UPDATE group_definitions g
     SET generation = g.generation + 1,
         last_rebalance = CASE WHEN EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id)
                               THEN clock_timestamp() ELSE g.last_rebalance END
   WHERE g.name = _group
  RETURNING g.group_id, g.generation,
            CASE WHEN g.selector <> 'queue'  -- queue members share all partitions
                 THEN (SELECT sum(c.n) FROM unnest(g.partition_counts) AS c (n)) END
       INTO STRICT _group_id, _generation, _partitions;
  IF _partitions > 0 THEN
    UPDATE group_members m
       SET first_position = s.first_position, position_count = s.position_count
      FROM (SELECT r.member_id,
                   (r.ordinal * (_partitions / r.members) + least(r.ordinal, _partitions % r.members))::int
                     AS first_position,
                   (_partitions / r.members + (r.ordinal < _partitions % r.members)::int)::int
                     AS position_count
              FROM (SELECT o.member_id, count(*) OVER () AS members,
                           row_number() OVER (ORDER BY o.member_id) - 1 AS ordinal
                      FROM group_members o
                     WHERE o.group_id = _group_id) r) s
     WHERE m.group_id = _group_id AND m.member_id = s.member_id
       AND (m.first_position, m.position_count) <> (s.first_position, s.position_count);
  END IF;
  PERFORM notify_brokers('control', 'group ' || _group);
  RETURN _generation;
END
$$;

-- members_of: returns the members of a group, including those that have timed out.
--
-- Tables:    group_members (read).
--
-- A plain join would read the members of all groups if most belong to one.
CREATE OR REPLACE FUNCTION pgcursus_internal.members_of(_group_id bigint)
RETURNS SETOF pgcursus_internal.group_members
LANGUAGE sql STABLE ROWS 10
AS $$
  SELECT m.* FROM pgcursus_internal.group_members m WHERE m.group_id = _group_id OFFSET 0
$$;

-- last_heartbeat_row (private): returns the time and ctid of a member's last heartbeat row, if any.
--
-- Tables:    member_heartbeats (read).
--
-- The backward scan avoids dead heap tuples, but PostgreSQL still reads all matching entries of an index page, and an
-- old snapshot can keep hundreds of them. It therefore tries the last 15 seconds first. There is no SET clause, so that it
-- can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.last_heartbeat_row(_group_id bigint, _member text)
RETURNS TABLE (heartbeat_at timestamptz, row_id tid)
LANGUAGE sql STABLE ROWS 1
AS $$
  (SELECT b.heartbeat_at, b.ctid
     FROM pgcursus_internal.member_heartbeats b
    WHERE b.group_id = _group_id AND b.member_id = _member AND b.heartbeat_at > now() - interval '15 s'
    ORDER BY b.heartbeat_at DESC
    LIMIT 1)
   UNION ALL
  (SELECT b.heartbeat_at, b.ctid
     FROM pgcursus_internal.member_heartbeats b
    WHERE b.group_id = _group_id AND b.member_id = _member
    ORDER BY b.heartbeat_at DESC
    LIMIT 1)
  LIMIT 1
$$;

-- is_member_expired (private): tests whether a member's session or rebalance timeout has passed; NULL while expiry is suspended.
--
-- Arguments: _before  member_expiry_cutoff() of the default session timeout.
-- Tables:    member_heartbeats (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.is_member_expired(_m pgcursus_internal.group_members, _before timestamptz)
RETURNS boolean
LANGUAGE sql VOLATILE
AS $$
  SELECT pgcursus_internal.last_heartbeat_time(_m) < CASE WHEN _m.session_timeout_ms IS NULL THEN _before
                                        ELSE pgcursus_internal.member_expiry_cutoff(_m.session_timeout_ms) END
      OR (_m.rebalancing_since IS NOT NULL
          AND _m.rebalancing_since < pgcursus_internal.member_expiry_cutoff(_m.rebalance_timeout_ms))
$$;

-- member_expiry_cutoff (private): returns the time before which a last heartbeat means that the session has timed out.
--
-- Returns:   NULL while the broker's connection is younger than the timeout (pgcursus.contact_since), because
--            heartbeats may have been lost.
CREATE OR REPLACE FUNCTION pgcursus_internal.member_expiry_cutoff(_session_timeout_ms bigint)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _timeout interval := _session_timeout_ms * interval '1 ms';
BEGIN
  IF nullif(current_setting('pgcursus.contact_since', true), '')::timestamptz
     BETWEEN clock_timestamp() - _timeout AND clock_timestamp() THEN  -- later only if the clock was set back
    RETURN NULL;
  END IF;
  RETURN clock_timestamp() - member_expiry_delay(_session_timeout_ms);
END
$$;

-- member_expiry_delay (private): returns how long after its last stored heartbeat a member expires.
--
-- A twentieth more allows for a heartbeat that is being written. A broker that fails loses those of its last second. Clients send
-- three heartbeats per session timeout, which covers that from six seconds on, Kafka's minimum. Shorter timeouts get more grace.
CREATE OR REPLACE FUNCTION pgcursus_internal.member_expiry_delay(_session_timeout_ms bigint)
RETURNS interval
LANGUAGE sql IMMUTABLE
AS $$
  SELECT (_session_timeout_ms + greatest(_session_timeout_ms / 20, 2000 - _session_timeout_ms / 3)) * interval '1 ms'
$$;
