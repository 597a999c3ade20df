-- store_cleaner_state: saves a partition's cleaner state.
--
-- Arguments: _cleaner  the updated result of lock_cleaner_state().
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    cleaner_states (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_cleaner_state(_cleaner pgcursus_internal.cleaner_states)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  UPDATE cleaner_states u
     SET (active_base, measured_offset, active_bytes, active_since, last_appended_at, closed_bytes,
          removed_offset, indexed_offset, keyed_bytes, latest_bytes, pass_offset, pass_end, keeps_keys, deleted_since,
          pass_deleted_since, timestamp_lead_ms, cleaned_offset, last_deleted_at, transfer_at, transfer_broker_id,
          transfer_began_at, transfer_until, transfer_failures, upload_debt) =
         (_cleaner.active_base, _cleaner.measured_offset, _cleaner.active_bytes, _cleaner.active_since,
          _cleaner.last_appended_at, _cleaner.closed_bytes, _cleaner.removed_offset,
          _cleaner.indexed_offset, _cleaner.keyed_bytes, _cleaner.latest_bytes, _cleaner.pass_offset,
          _cleaner.pass_end, _cleaner.keeps_keys, _cleaner.deleted_since, _cleaner.pass_deleted_since,
          _cleaner.timestamp_lead_ms, _cleaner.cleaned_offset, _cleaner.last_deleted_at, _cleaner.transfer_at,
          _cleaner.transfer_broker_id, _cleaner.transfer_began_at, _cleaner.transfer_until, _cleaner.transfer_failures,
          _cleaner.upload_debt)
   WHERE u.log_id = _cleaner.log_id AND u.partition = _cleaner.partition
     AND u IS DISTINCT FROM _cleaner;
END
$$;
