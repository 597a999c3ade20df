-- classic_group_record_heartbeat: handles a Heartbeat from a classic group member.
--
-- Returns:   status  NULL on success; rebalancing if the member must rejoin (the heartbeat still counts); or as
--            classic_group_member_error();
--            generation  NULL if the result must not be cached, because the member is waiting for partitions.
-- Tables:    group_definitions (read), group_members (locked), member_heartbeats (written), and as lock_group().
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_record_heartbeat(
  _group text, _member text, _instance text, _generation bigint, OUT status text, OUT group_id bigint,
  OUT generation bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _g pgcursus_internal.group_definitions;
  _m pgcursus_internal.group_members;
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);  -- a lost heartbeat is harmless: see member_expiry_cutoff()
  SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group;
  IF _g.phase_deadline <= clock_timestamp() THEN
    _g := lock_group(_group);
  END IF;
  status := classic_group_member_error(_g, _member, _instance, _generation);
  group_id := _g.group_id;
  generation := _g.generation;
  IF status IS NULL THEN
    SELECT m.* INTO _m FROM group_members m WHERE m.group_id = _g.group_id AND m.member_id = _member FOR NO KEY UPDATE;
    IF FOUND THEN
      PERFORM store_heartbeat(_g.group_id, _member);
    END IF;
    IF _g.group_type IS NULL THEN
      status := CASE WHEN _g.phase = 'joining' THEN 'rebalancing' END;
    ELSE
      -- The member's row lock excludes its own join, but the group may have changed while this call waited for it.
      SELECT g.* INTO _g FROM group_definitions g WHERE g.name = _group;
      status := CASE WHEN _g.group_type IS NULL THEN 'rebalancing'
                     WHEN consumer_group_classic_must_rejoin(_g, _m) THEN 'rebalancing' END;
      generation := CASE WHEN is_member_reconciled(_g, _m) THEN _g.generation END;
    END IF;
  END IF;
END
$$;
