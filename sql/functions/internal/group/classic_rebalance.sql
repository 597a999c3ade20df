-- The phases of a classic group's rebalance.
--
-- Problem
--   A rebalance moves on when all members have responded or its timeout expires. No broker owns the group, so no broker
--   has a timer for that timeout.
--
-- Design
--   The state is in group_definitions. Its phase is NULL (empty), joining, syncing or stable, and phase_deadline is the
--   timeout. begin_rebalance() and classic_group_begin_join() enter joining. classic_group_advance() performs the
--   transition that is due: classic_group_complete_join() chooses the leader and the protocol and enters syncing, and
--   classic_group_set_empty() handles a group without members. The leader's SyncGroup enters stable
--   (group/classic_protocol.sql).
--
--   lock_group() calls classic_group_advance() if the deadline has passed, so the first request after a deadline takes
--   the place of a timer.
--
-- Invariants
--   * The phase changes only under the group's exclusive lock.
--   * During the join phase, a member has joined if its joined_generation is the group's generation plus one. Only
--     classic_group_complete_join() and classic_group_set_empty() increment the generation of a classic group.
--   * classic_group_complete_join() clears all assignments, so a member never receives that of an earlier generation.
--   * A static member (KIP-345) that misses the join phase keeps its row (classic_group_advance()).

-- classic_group_advance: advances the rebalance of a locked classic group and returns its row.
--
-- Tables:    group_definitions, group_members (written).
--
-- The join phase ends when all members have joined or the rebalance timeout expires. Members that missed it are
-- removed, but static members (KIP-345) stay until their session times out. Members that miss the sync deadline are
-- removed and the others rejoin. The first request after a deadline performs the transition, in lock_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_advance(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _is_late boolean := CASE WHEN clock_timestamp() >= _g.phase_deadline THEN NOT is_clock_in_doubt() ELSE false END;
BEGIN
  IF _g.phase = 'joining' THEN
    IF NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN
      RETURN classic_group_set_empty(_g);
    ELSIF NOT _is_late AND (_g.emptied_at IS NOT NULL OR EXISTS (
        SELECT FROM group_members m  -- "+ 0" avoids the primary key, which would pass all members that have joined
         WHERE m.group_id + 0 = _g.group_id AND coalesce(m.joined_generation, -1) <= _g.generation)) THEN
      RETURN _g;
    END IF;
    DELETE FROM group_members m
     WHERE m.group_id = _g.group_id AND m.instance_id IS NULL
       AND m.joined_generation IS DISTINCT FROM _g.generation + 1;
    IF EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id AND m.joined_generation = _g.generation + 1) THEN
      RETURN classic_group_complete_join(_g);
    ELSIF EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN
      RETURN classic_group_begin_join(_g, NULL);
    END IF;
    RETURN classic_group_set_empty(_g);
  ELSIF _g.phase = 'syncing' AND _is_late THEN
    DELETE FROM group_members m WHERE m.group_id = _g.group_id AND NOT m.has_synced;
    IF EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN
      RETURN classic_group_begin_join(_g, NULL);
    END IF;
    RETURN classic_group_set_empty(_g);
  ELSIF _g.phase IS NOT NULL AND NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id) THEN
    RETURN classic_group_set_empty(_g);
  END IF;
  RETURN _g;
END
$$;

-- begin_rebalance: makes the members of a locked classic group rejoin, and returns the current generation.
--
-- Tables:    group_definitions (written), group_members (read).
--
-- The deadline is the members' longest rebalance timeout. A rebalance in progress continues, and restarts only if no
-- member joined in time. Brokers are always notified, because the loss of a member may have completed it.
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_rebalance(_group text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _generation bigint;
BEGIN
  UPDATE group_definitions g
     SET phase = CASE WHEN m.members > 0 THEN 'joining' END,
         phase_deadline = CASE WHEN m.members = 0 THEN NULL
                               WHEN g.phase = 'joining' AND (m.has_joined OR g.phase_deadline > clock_timestamp())
                                 THEN g.phase_deadline
                               ELSE clock_timestamp() + m.timeout END,
         emptied_at = CASE WHEN m.members = 0 THEN clock_timestamp() END
    FROM (SELECT count(o.joined_generation) AS members,
                 coalesce(bool_or(o.joined_generation = d.generation + 1), false) AS has_joined,
                 coalesce(max(o.rebalance_timeout_ms), 0) * interval '1 millisecond' AS timeout
            FROM group_definitions d
           CROSS JOIN LATERAL members_of(d.group_id) o
           WHERE d.name = _group) m
   WHERE g.name = _group
  RETURNING g.generation INTO STRICT _generation;
  PERFORM notify_brokers('control', 'group ' || _group);
  RETURN _generation;
END
$$;

-- classic_group_begin_join: starts the join phase of a locked classic group and returns its row.
--
-- Arguments: _first_wait_ms  the initial rebalance delay (KIP-134) if the group was empty; otherwise NULL.
-- Tables:    group_definitions (written), and as begin_rebalance().
--
-- A group that was empty keeps emptied_at until the join completes.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_begin_join(_g pgcursus_internal.group_definitions, _first_wait_ms int)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _first_wait_ms IS NULL THEN
    PERFORM begin_rebalance(_g.name);
    SELECT g.* INTO STRICT _g FROM group_definitions g WHERE g.name = _g.name;
  ELSE
    UPDATE group_definitions g
       SET (phase, phase_deadline, emptied_at) =
           ('joining', clock_timestamp() + _first_wait_ms * interval '1 millisecond',
            coalesce(g.emptied_at, clock_timestamp()))
     WHERE g.name = _g.name
    RETURNING g.* INTO STRICT _g;
  END IF;
  RETURN _g;
END
$$;

-- classic_group_select_protocol: selects a classic group's protocol by vote; NULL if the members have none in common.
--
-- Tables:    group_members (read).
--
-- Each member votes for its preferred protocol among those that all support. The leader breaks ties.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_select_protocol(_group_id bigint, _leader_id text)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  WITH voters AS (
    SELECT m.member_id, m.protocols
      FROM group_members m
     WHERE m.group_id = _group_id AND m.protocols IS NOT NULL
  ), shared AS (
    SELECT p.name
      FROM voters v
     CROSS JOIN LATERAL (SELECT DISTINCT unnest(v.protocols)) AS p (name)
     GROUP BY p.name
    HAVING count(*) = (SELECT count(*) FROM voters)
  )
  SELECT b.name
    FROM voters v
   CROSS JOIN LATERAL (
         SELECT p.name
           FROM unnest(v.protocols) WITH ORDINALITY AS p (name, ordinal)
           JOIN shared s USING (name)
          ORDER BY p.ordinal
          LIMIT 1) b
   GROUP BY b.name
   ORDER BY count(*) DESC, bool_or(v.member_id = _leader_id) DESC, b.name COLLATE "C"
   LIMIT 1
$$;

-- classic_group_set_empty (private): marks a locked classic group as empty and increments its generation. Its offsets are kept.
--
-- Tables:    group_definitions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_set_empty(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  UPDATE group_definitions g
     SET (generation, phase, phase_deadline, protocol, leader_id, emptied_at) =
         (g.generation + 1, NULL, NULL, NULL, NULL, clock_timestamp())
   WHERE g.name = _g.name
  RETURNING g.* INTO STRICT _g;
  PERFORM notify_brokers('control', 'group ' || _g.name);
  RETURN _g;
END
$$;

-- classic_group_complete_join (private): ends the join phase of a locked classic group and starts the sync phase of the new generation.
--
-- Tables:    group_definitions, group_members (written).
--
-- At least one member must have joined. The leader is kept if it has rejoined; otherwise the oldest member leads.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_complete_join(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _leader  text;
  _wait_ms int;
BEGIN
  SELECT m.member_id INTO _leader
    FROM group_members m
   WHERE m.group_id = _g.group_id AND m.joined_generation = _g.generation + 1
   ORDER BY m.member_id IS NOT DISTINCT FROM _g.leader_id DESC, m.joined_at, m.member_id
   LIMIT 1;
  UPDATE group_members m SET (assignment, has_synced, member_epoch) = (NULL, false, NULL) WHERE m.group_id = _g.group_id;
  SELECT max(m.rebalance_timeout_ms) INTO _wait_ms FROM group_members m WHERE m.group_id = _g.group_id;
  UPDATE group_definitions g
     SET (generation, phase, phase_deadline, emptied_at, leader_id, protocol, last_rebalance) =
         (g.generation + 1, 'syncing', clock_timestamp() + make_interval(secs => _wait_ms / 1000.0), NULL, _leader,
          classic_group_select_protocol(_g.group_id, _leader), clock_timestamp())
   WHERE g.name = _g.name
  RETURNING g.* INTO STRICT _g;
  PERFORM notify_brokers('control', 'group ' || _g.name);
  RETURN _g;
END
$$;
