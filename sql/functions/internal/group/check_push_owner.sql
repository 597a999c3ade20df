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
                   JOIN group_members m USING (group_id)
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
