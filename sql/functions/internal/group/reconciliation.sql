-- Member epochs and reconciliation, which consumer groups (KIP-848) and streams groups (KIP-1071) share.
--
-- Problem
--   A partition must move to another member without stopping the whole group, and without two members consuming it at
--   once. Members learn of changes only through their own heartbeats, and a response may be lost.
--
-- Design
--   group_assignments has a row for each partition or active task, with the member that the assignor has chosen
--   (target) and the member that may be consuming it (owner). A heartbeat runs under the group's lock.
--   identify_member() checks its sender, and admit_member() or depart_member() handles a join or a leave. After a
--   change, bump_group_epoch() marks the target assignment as out of date. reconcile_member() then revokes the
--   partitions outside the member's target, or grants those that have become free. See docs/internals/groups.md#state.
--
-- Invariants
--   * A partition has at most one owner, by the primary key of group_assignments. reconcile_member() grants only a
--     partition without an owner.
--   * Foreign keys clear owner and target when a member is deleted, and follow a static member's new member ID.
--   * reconcile_member() keeps a member at its epoch until the member has reported the revocation of all partitions
--     outside its target.
--   * The group epoch is at least 1 (register_typed_group()), because the member epoch 0 means that a member is
--     joining.

-- reconcile_member: moves a member of a locked group one step towards its target assignment (KIP-848).
--
-- Arguments: _sources, _partitions  the partitions that the member reports as owned; NULL: not reported;
--            _withheld_sources, _withheld_partitions  partitions that it may not receive yet, even without an owner.
-- Returns:   epoch        its member epoch;
--            has_changed  whether its assignment (the rows that it owns and is not revoking) has changed.
-- Tables:    group_assignments, group_members (written).
--
-- A member first revokes the partitions outside its target, and keeps its epoch until it reports that. It then moves to
-- the assignment epoch, and receives each partition of its target once that has no owner.
CREATE OR REPLACE FUNCTION pgcursus_internal.reconcile_member(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _sources bigint[], _partitions int[],
  _withheld_sources bigint[] DEFAULT NULL, _withheld_partitions int[] DEFAULT NULL,
  OUT epoch bigint, OUT has_changed boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _holds_revoked boolean;  -- it still owns a partition that it has been told to revoke
  _holds_surplus boolean;  -- it still owns a partition outside its target
BEGIN
  epoch := _m.member_epoch;
  has_changed := false;
  SELECT bool_or(a.is_revoking), count(*) > 0 INTO _holds_revoked, _holds_surplus
    FROM group_assignments a
   WHERE a.group_id = _g.group_id AND a.owner = _m.member_id AND (a.is_revoking OR a.target IS DISTINCT FROM a.owner)
     AND (_sources IS NULL OR (a.source_id, a.partition) IN (SELECT * FROM unnest(_sources, _partitions)));
  IF _holds_revoked THEN
    RETURN;
  END IF;
  UPDATE group_assignments a SET (owner, owner_epoch, is_revoking) = (NULL, NULL, false)
   WHERE a.group_id = _g.group_id AND a.owner = _m.member_id AND a.is_revoking;
  UPDATE group_assignments a SET owner = CASE WHEN _holds_surplus THEN a.owner END, is_revoking = _holds_surplus
   WHERE a.group_id = _g.group_id AND a.owner = _m.member_id AND a.target IS DISTINCT FROM a.owner;
  has_changed := FOUND;
  IF _holds_surplus THEN
    UPDATE group_members m SET rebalancing_since = clock_timestamp()
     WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id;
    RETURN;
  END IF;

  epoch := _g.assignment_epoch;
  UPDATE group_assignments a SET (owner, owner_epoch, is_revoking) = (a.target, epoch, false)
   WHERE a.group_id = _g.group_id AND a.target = _m.member_id AND a.owner IS NULL
     AND (a.source_id, a.partition) NOT IN (SELECT * FROM unnest(_withheld_sources, _withheld_partitions));
  has_changed := has_changed OR FOUND;
  UPDATE group_members m
     SET previous_epoch = CASE WHEN m.member_epoch = epoch THEN m.previous_epoch ELSE m.member_epoch END,
         member_epoch = epoch, rebalancing_since = NULL
   WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id
     AND (m.member_epoch <> epoch OR m.rebalancing_since IS NOT NULL);
END
$$;

-- register_typed_group: registers a group with a group_type, or converts an empty one, which keeps its offsets.
--
-- Arguments: _current  the locked row; NULL if the name was never registered.
-- Returns:   the group's row; NULL if it is a queue or has members of another type.
-- Errors:    as store_group().
-- Tables:    group_definitions, group_members (written).
--
-- As in Kafka, a classic group is empty if its members have only been given their IDs (KIP-394).
CREATE OR REPLACE FUNCTION pgcursus_internal.register_typed_group(_current pgcursus_internal.group_definitions, _group text, _type text)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _current.registered IS NOT TRUE THEN
    _current := store_group(_current, _group, 'members', '', '{}');
  ELSIF _current.group_type = _type THEN
    RETURN _current;
  ELSIF _current.selector = 'queue'
        OR EXISTS (SELECT FROM group_members m
                    WHERE m.group_id = _current.group_id
                      AND (_current.selector <> 'members' OR _current.group_type IS NOT NULL OR m.protocols IS NOT NULL)) THEN
    RETURN NULL;
  END IF;
  DELETE FROM group_members m WHERE m.group_id = _current.group_id;
  -- Member epoch 0 means joining, so group epochs start at 1.
  UPDATE group_definitions g
     SET (selector, selector_text, group_type, protocol_type, generation, assignment_epoch) =
         ('members', '', _type, _type, greatest(g.generation, 1), greatest(g.generation, 1)),
         (member_format, protocol, leader_id, phase, phase_deadline, subscribed_topics, metadata_hash) =
         (NULL, NULL, NULL, NULL, NULL, NULL, NULL)
   WHERE g.name = _group
  RETURNING g.* INTO STRICT _current;
  RETURN _current;
END
$$;

-- identify_member: finds the sender of a heartbeat in a locked group, and checks its instance ID and member epoch.
--
-- Arguments: _epoch  0: joining; negative: leaving;
--            _sources, _partitions  the partitions that the member reports as owned; NULL: not reported.
-- Returns:   status  NULL, unknown_member, fenced_instance, unreleased_instance or fenced_epoch;
--            member  its row. For a joining member, NULL or the row of the static member that it replaces.
-- Tables:    group_members, group_assignments (read).
--
-- The previous epoch is accepted from a member that owns nothing outside its assignment: its last response was lost.
CREATE OR REPLACE FUNCTION pgcursus_internal.identify_member(
  _g pgcursus_internal.group_definitions, _member text, _instance text, _epoch bigint, _sources bigint[],
  _partitions int[], OUT status text, OUT member pgcursus_internal.group_members)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _instance IS NOT NULL THEN
    SELECT m.* INTO member FROM group_members m WHERE m.group_id = _g.group_id AND m.instance_id = _instance;
  END IF;
  IF _instance IS NULL OR (_epoch = 0 AND member.member_id IS NULL) THEN
    SELECT m.* INTO member FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member;
  END IF;
  IF _epoch = 0 THEN
    IF member.member_id <> _member THEN
      status := CASE WHEN member.member_epoch <> -2 AND member.protocols IS NULL THEN 'unreleased_instance'
                     WHEN EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member)
                       THEN 'fenced_instance' END;
    END IF;
  ELSIF member.member_id IS NULL THEN
    status := 'unknown_member';
  ELSIF member.member_id <> _member THEN
    status := 'fenced_instance';
  ELSIF _epoch > 0 AND _epoch <> member.member_epoch THEN
    IF _epoch > member.member_epoch OR _epoch IS DISTINCT FROM member.previous_epoch OR _sources IS NULL
       OR EXISTS (SELECT * FROM unnest(_sources, _partitions)
                  EXCEPT
                  SELECT a.source_id, a.partition
                    FROM group_assignments a
                   WHERE a.group_id = _g.group_id AND a.owner = _member AND NOT a.is_revoking) THEN
      status := 'fenced_epoch';
    END IF;
  END IF;
END
$$;

-- admit_member: adds a joining member to a locked group, or gives it the row of the static member that it replaces.
--
-- Arguments: _m  the result of identify_member().
-- Returns:   the member's row. A new member has epoch 0 and no subscription.
-- Errors:    as check_group_size().
-- Tables:    group_members (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.admit_member(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _member text, _instance text)
RETURNS pgcursus_internal.group_members
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _m.member_id IS NULL THEN
    PERFORM check_group_size(_g);
    INSERT INTO group_members AS m (group_id, member_id, instance_id, member_epoch)
    VALUES (_g.group_id, _member, _instance, 0)
    RETURNING m.* INTO _m;
  ELSE
    IF _m.member_id <> _member THEN
      PERFORM notify_brokers('control', 'group ' || _g.name);  -- fences the old member ID
    END IF;
    UPDATE group_members m
       SET (member_id, instance_id, member_epoch, last_heartbeat) =
           (_member, coalesce(_instance, m.instance_id), greatest(m.member_epoch, 0), clock_timestamp())
     WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id
    RETURNING m.* INTO _m;
  END IF;
  RETURN _m;
END
$$;

-- depart_member: handles a heartbeat with a negative epoch in a locked group.
--
-- Arguments: _epoch  -1: the member leaves; -2: a static member will return, and keeps its assignment until its session
--              times out.
-- Tables:    group_members, group_assignments (written), and as rebalance_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.depart_member(
  _g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members, _epoch bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _epoch = -1 OR _m.instance_id IS NULL THEN
    DELETE FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id;
    PERFORM rebalance_group(_g.name);
    RETURN;
  END IF;
  UPDATE group_members m SET (member_epoch, rebalancing_since, last_heartbeat) = (-2, NULL, clock_timestamp())
   WHERE m.group_id = _g.group_id AND m.member_id = _m.member_id;
  UPDATE group_assignments a
     SET (owner, owner_epoch, is_revoking) = (CASE WHEN NOT a.is_revoking THEN a.owner END, 0, false)
   WHERE a.group_id = _g.group_id AND a.owner = _m.member_id;
  PERFORM notify_brokers('control', 'group ' || _g.name);
END
$$;

-- bump_group_epoch: increments the epoch of a locked group that has a group_type, and returns its row.
--
-- Tables:    group_definitions, group_assignments (written), group_members (read).
--
-- The target assignment is then out of date, and the next heartbeat computes a new one.
CREATE OR REPLACE FUNCTION pgcursus_internal.bump_group_epoch(_g pgcursus_internal.group_definitions)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _is_empty CONSTANT boolean := NOT EXISTS (SELECT FROM group_members m WHERE m.group_id = _g.group_id);
BEGIN
  IF _is_empty THEN
    DELETE FROM group_assignments a WHERE a.group_id = _g.group_id;
  END IF;
  UPDATE group_definitions g
     SET generation = g.generation + 1,
         assignment_epoch = CASE WHEN _is_empty THEN g.generation + 1 ELSE g.assignment_epoch END,
         emptied_at = CASE WHEN _is_empty THEN clock_timestamp() END
   WHERE g.name = _g.name
  RETURNING g.* INTO STRICT _g;
  PERFORM notify_brokers('control', 'group ' || _g.name);
  RETURN _g;
END
$$;

-- topic_metadata_hash: returns a value that changes when one of the topics is created, deleted, truncated or grown.
--
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_metadata_hash(_topics text[])
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (SELECT coalesce(bit_xor(hashtextextended(t.log_id || ':' || t.partition_count, 0)), 0)
            FROM topic_definitions t
           WHERE t.name = ANY (_topics));
END
$$;

-- is_member_reconciled: tests whether a member has the group's epoch and owns exactly its target assignment.
--
-- Tables:    group_assignments, streams_standby_tasks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.is_member_reconciled(_g pgcursus_internal.group_definitions, _m pgcursus_internal.group_members)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN _m.member_epoch = _g.generation
     AND NOT EXISTS (SELECT FROM group_assignments a
                      WHERE a.group_id = _g.group_id AND (a.owner = _m.member_id OR a.target = _m.member_id)
                        AND (a.is_revoking OR a.owner IS DISTINCT FROM a.target))
     AND NOT EXISTS (SELECT FROM streams_standby_tasks t
                      WHERE t.group_id = _g.group_id AND t.member_id = _m.member_id
                        AND (t.is_revoking OR t.is_owned <> t.is_target));
END
$$;

-- member_epoch_error: validates the epoch with which a member of a group with a group_type commits or fetches offsets.
--
-- Arguments: _log_ids, _partitions  the partitions to commit; NULL for a fetch.
-- Returns:   NULL, member_not_found, stale_member_epoch, or wrong_generation for a classic member.
-- Tables:    group_members, group_assignments, streams_subtopologies, topic_definitions (read).
--
-- A commit may race with the heartbeat that raises the member's epoch. An older epoch is therefore valid for partitions
-- that the member has owned since then (KIP-1251).
CREATE OR REPLACE FUNCTION pgcursus_internal.member_epoch_error(
  _g pgcursus_internal.group_definitions, _member text, _epoch bigint, _log_ids bigint[], _partitions int[])
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _m group_members;
BEGIN
  SELECT m.* INTO _m FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member;
  IF NOT FOUND THEN
    RETURN 'member_not_found';
  ELSIF _epoch = _m.member_epoch THEN
    RETURN NULL;
  ELSIF _m.protocols IS NOT NULL THEN
    RETURN 'wrong_generation';
  ELSIF _epoch < _m.member_epoch AND _log_ids IS NOT NULL
        AND NOT EXISTS (SELECT * FROM unnest(_log_ids, _partitions)
                        EXCEPT
                        SELECT CASE _g.group_type WHEN 'streams' THEN t.log_id ELSE a.source_id END, a.partition
                          FROM group_assignments a
                          LEFT JOIN streams_subtopologies s USING (group_id, source_id)
                          LEFT JOIN topic_definitions t ON t.name = ANY (s.input_topics)
                         WHERE a.group_id = _g.group_id AND a.owner = _member AND a.owner_epoch <= _epoch) THEN
    RETURN NULL;
  END IF;
  RETURN 'stale_member_epoch';
END
$$;
