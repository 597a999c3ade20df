-- validate_commit: performs the checks of commit_offsets() for one partition, without committing.
--
-- Arguments: _offset  NULL: check only the membership.
-- Errors:    PC001 with the error codes of commit_offsets(); serialization_failure.
-- Tables:    as check_commit_fence() and offset_commit_error().
CREATE OR REPLACE FUNCTION pgcursus_internal.validate_commit(
  _group text, _topic text, _member text, _generation bigint, _registration_epoch bigint,
  _partition int, _offset bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _fence pgcursus_internal.commit_fence;
  _error pg_catalog.jsonb;
BEGIN
  _fence := check_commit_fence(_group, _topic, _member, _generation, ARRAY[_partition],
                               _registration_epoch);
  IF _fence.code IS NOT NULL THEN
    PERFORM raise_error(_fence.code, _fence.fields);
  END IF;
  _error := offset_commit_error(_fence, _group, _topic, ARRAY[_partition], ARRAY[_offset]);
  IF _error IS NOT NULL THEN
    PERFORM raise_error(_error ->> 'code', _error -> 'fields');
  END IF;
END
$$;
