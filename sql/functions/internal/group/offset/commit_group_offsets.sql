-- commit_group_offsets: commits offsets of several topics with Kafka's semantics, in which an offset may move backward.
--
-- Arguments: _group       created if it is unknown;
--            _member      NULL for a non-member; the group must then be empty;
--            _generation  the member's generation. If it is NULL, an empty group accepts any _member;
--            _force       skip the membership checks;
--            _log_ids, _partitions, _offsets, _leader_epochs, _metadata  parallel arrays. The last entry of a
--              partition counts, and a NULL offset deletes the committed offset;
--            _instance    the instance ID of a static member, which must still be its own (KIP-345);
--            _knows_member_epochs  false if the request is too old for a member of a consumer group (KIP-848).
-- Returns:   status   committed; rejected (group_not_found, instance_fenced, member_not_found, member_epoch_needed,
--            stale_member_epoch, wrong_generation or group_rebalancing, in that order); busy: the group is locked, retry;
--            unknown  the 1-based array indexes of partitions that do not exist.
-- Tables:    as check_group_offsets() and store_offsets().
--
-- Like commit_offsets(), it runs at READ COMMITTED and never waits for a group.
CREATE OR REPLACE FUNCTION pgcursus_internal.commit_group_offsets(
  _group text, _member text, _generation bigint, _force boolean, _log_ids bigint[], _partitions int[],
  _offsets bigint[], _leader_epochs int[], _metadata text[], _instance text DEFAULT NULL,
  _knows_member_epochs boolean DEFAULT true,
  OUT status pgcursus_internal.commit_status, OUT error_code text, OUT fields text, OUT unknown int[])
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _checked pg_catalog.record := check_group_offsets(_group, _member, _generation, _force, _log_ids, _partitions, _instance);
BEGIN
  status := _checked.status;
  error_code := _checked.error_code;
  fields := _checked.fields;
  unknown := _checked.unknown;
  IF _checked.uses_member_epoch AND NOT _knows_member_epochs THEN
    status := 'rejected';
    error_code := 'member_epoch_needed';
  ELSIF status = 'committed' AND _member IS NOT NULL AND _checked.phase = 'syncing' THEN
    status := 'rejected';
    error_code := 'group_rebalancing';
    fields := jsonb_build_object('group', _group)::text;
  ELSIF _checked.group_id IS NOT NULL THEN
    PERFORM store_offsets(_checked.group_id, _log_ids, _partitions, _offsets, _may_rewind => true,
                          _leader_epochs => _leader_epochs, _metadata => _metadata);
  END IF;
END
$$;
