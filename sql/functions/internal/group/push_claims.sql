-- Push claims: choosing the one CRS2 stream that receives a partition's records for a group.
--
-- Problem
--   A new CRS2 stream replaces the earlier stream of the same group and partition, which may be connected to another
--   broker. A member that has been fenced must not replace the stream of the partition's owner.
--
-- Design
--   check_push_owner() rejects a fenced member. claim_push() then stores a new claim ID in push_claims and notifies the
--   brokers. Because a notification is only a hint, a broker with an earlier stream confirms the claim with
--   latest_push_claim(). In the same way, it confirms with has_generation_ended() that a rebalance has ended a stream.
--
-- Invariants
--   * push_claims has at most one row for a group and partition, and claim_push() gives each claim a greater ID than
--     the one that it replaces.
--   * A missing row does not mean that there is no stream: claim_push() commits asynchronously, and deletes claims that
--     are older than a minute.

-- claim_push: records that a CRS2 stream is the newest for its group and partition, and notifies the brokers.
--
-- Returns:   the claim's id, which is greater than that of every earlier claim for the group and partition.
-- Tables:    push_claims (written).
--
-- A claim is needed only until the brokers have looked it up, so each call also deletes a few old ones.
CREATE OR REPLACE FUNCTION pgcursus_internal.claim_push(_topic text, _partition int, _group text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _id bigint;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  INSERT INTO push_claims AS c (topic, partition, group_name) VALUES (_topic, _partition, _group)
      ON CONFLICT (topic, partition, group_name) DO UPDATE SET claim_id = DEFAULT, claimed_at = DEFAULT
  RETURNING c.claim_id INTO _id;
  DELETE FROM push_claims c
   WHERE c.ctid = ANY (ARRAY(SELECT o.ctid FROM push_claims o WHERE o.claimed_at < now() - interval '1 minute'
                              ORDER BY o.claimed_at LIMIT 10 FOR UPDATE SKIP LOCKED));
  PERFORM notify_brokers('control', format('stream %s %s %s %s', _id, _partition, _topic, _group));
  RETURN _id;
END
$$;

-- check_push_owner: rejects a CRS2 stream of a fenced member, which would replace that of the partition's owner.
--
-- Arguments: _generation  NULL if the client has sent none.
-- Errors:    PC001 member_not_found, wrong_generation and not_owner, as check_commit_fence().
-- Tables:    as check_commit_fence().
--
-- A client may also stream without joining. So any stream passes if the broker has assigned the partition to no member, and
-- so does one with neither a generation nor a name that new_member_id() could have generated.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_push_owner(
  _group text, _member text, _topic text, _generation bigint, _partition int)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _has_joined CONSTANT boolean := _generation IS NOT NULL OR _member ~ '-[0-9]{4}$';
  _fence      pgcursus_internal.commit_fence;
BEGIN
  IF NOT EXISTS (SELECT
                   FROM group_definitions g
                  CROSS JOIN LATERAL members_of(g.group_id) m
                  WHERE g.name = _group AND g.selector NOT IN ('members', 'queue') AND _topic = ANY (g.topics)) THEN
    RETURN;
  END IF;
  _fence := check_commit_fence(_group, _topic, _member, _generation, ARRAY[_partition]);
  IF _fence.code = 'not_owner' AND _generation IS NULL THEN
    _fence.fields := _fence.fields || (SELECT jsonb_build_object('generation', g.generation)
                                         FROM group_definitions g WHERE g.name = _group);
  END IF;
  IF _fence.code IN ('wrong_generation', 'not_owner') OR (_fence.code = 'member_not_found' AND _has_joined) THEN
    PERFORM raise_error(_fence.code, _fence.fields);
  END IF;
END
$$;

-- has_generation_ended: tests whether a group has rebalanced since a generation. False if that is NULL.
--
-- Tables:    group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.has_generation_ended(_group text, _generation bigint)
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN EXISTS (SELECT FROM group_definitions g WHERE g.name = _group AND g.generation <> _generation);
END
$$;

-- latest_push_claim: returns the id of the last claim_push() for a group and partition, or NULL.
--
-- Arguments: _max_age_us  ignore a claim that is older, in microseconds; NULL: no limit.
-- Tables:    push_claims (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.latest_push_claim(_topic text, _partition int, _group text, _max_age_us bigint)
RETURNS bigint
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT c.claim_id
    FROM push_claims c
   WHERE (c.topic, c.partition, c.group_name) = (_topic, _partition, _group)
     AND (_max_age_us IS NULL OR c.claimed_at > now() - _max_age_us * interval '1 microsecond')
$$;
