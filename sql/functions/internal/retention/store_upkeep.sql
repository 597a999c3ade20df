-- store_upkeep: saves a partition's cleaner state.
--
-- Arguments: _upkeep  the updated result of lock_upkeep().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    cleaner_states (written).
CREATE OR REPLACE FUNCTION pgcursus.store_upkeep(_upkeep pgcursus.cleaner_states)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  UPDATE cleaner_states u
     SET (active_base, measured_offset, active_bytes, active_since, last_appended_at, closed_bytes,
          removed_offset, indexed_offset, keyed_bytes, latest_bytes, pass_offset, pass_end, keeps_keys, deleted_since,
          pass_deleted_since, timestamp_lead_ms, cleaned_offset, last_deleted_at) =
         (_upkeep.active_base, _upkeep.measured_offset, _upkeep.active_bytes, _upkeep.active_since,
          _upkeep.last_appended_at, _upkeep.closed_bytes, _upkeep.removed_offset,
          _upkeep.indexed_offset, _upkeep.keyed_bytes, _upkeep.latest_bytes, _upkeep.pass_offset,
          _upkeep.pass_end, _upkeep.keeps_keys, _upkeep.deleted_since, _upkeep.pass_deleted_since,
          _upkeep.timestamp_lead_ms, _upkeep.cleaned_offset, _upkeep.last_deleted_at)
   WHERE u.log_id = _upkeep.log_id AND u.partition = _upkeep.partition
     AND u IS DISTINCT FROM _upkeep
$$;
