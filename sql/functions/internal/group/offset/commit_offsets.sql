-- commit_offsets: atomically commits a member's offsets for one topic. Offsets may only advance.
--
-- Returns:   a commit_result. A rejection is returned, not raised, so the rest of the commit batch succeeds.
-- Tables:    as check_commit_fence() and apply_offset_commit().
--
-- Runs at READ COMMITTED. It never waits for a group: during a rebalance the status tells the caller to retry.
CREATE OR REPLACE FUNCTION pgcursus_internal.commit_offsets(
  _group text, _topic text, _member text, _generation bigint, _registration_epoch bigint,
  _partitions int[], _offsets bigint[])
RETURNS pgcursus_internal.commit_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _fence pgcursus_internal.commit_fence;
  _error pg_catalog.jsonb;
BEGIN
  IF NOT pg_try_advisory_xact_lock_shared(group_lock_key(_group)) THEN
    RETURN ROW('busy', NULL, NULL)::commit_result;
  END IF;
  _fence := check_commit_fence(_group, _topic, _member, _generation, _partitions,
                               _registration_epoch);
  IF _fence.code IS NULL THEN
    _error := apply_offset_commit(_fence, _group, _topic, _partitions, _offsets);
    IF _error IS NULL THEN
      RETURN ROW('committed', NULL, NULL)::commit_result;
    END IF;
    _fence.code := _error ->> 'code';
    _fence.fields := _error -> 'fields';
  END IF;
  RETURN ROW('rejected', _fence.code, _fence.fields::text)::commit_result;
END
$$;
