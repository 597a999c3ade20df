-- save_snapshot: saves a stream's snapshot, replacing the previous one.
--
-- Arguments: _log_id, _key, _payload; _version  the last event that the snapshot covers.
-- Returns:   the stream's partition; NULL for an unknown key (_version is then 0).
-- Errors:    PC001 stale_log; snapshot_version_exceeds_stream {version, current};
--            snapshot_outdated {reason} when a later snapshot is stored.
-- Tables:    stream_versions (read), stream_snapshots (written).
--
-- One statement compares and replaces the row, so the later version wins between concurrent callers.
CREATE OR REPLACE FUNCTION pgcursus_internal.save_snapshot(
  _log_id bigint, _key bytea, _version bigint, _payload bytea)
RETURNS int
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current   bigint;
  _partition int;
  _stored    bigint;
BEGIN
  PERFORM check_current_log(_log_id);
  SELECT v.version, v.partition INTO _current, _partition
    FROM stream_versions v
   WHERE v.log_id = _log_id AND v.stream_key = short_key(_key)
   ORDER BY v.version DESC
   LIMIT 1;
  _current := coalesce(_current, 0);
  IF _version > _current THEN
    PERFORM raise_error('snapshot_version_exceeds_stream',
                   jsonb_build_object('version', _version, 'current', _current));
  END IF;

  PERFORM check_storage_limit();
  INSERT INTO stream_snapshots AS s (log_id, stream_key, version, payload)
  VALUES (_log_id, short_key(_key), _version, _payload)
      ON CONFLICT (log_id, stream_key) DO UPDATE
     SET version = excluded.version, payload = excluded.payload, saved_at = clock_timestamp()
   WHERE s.version <= excluded.version;
  IF NOT FOUND THEN
    SELECT s.version INTO _stored
      FROM stream_snapshots s
     WHERE s.log_id = _log_id AND s.stream_key = short_key(_key);
    PERFORM raise_error('snapshot_outdated', jsonb_build_object('reason', format(
              'snapshot version regression: %s is stored, got %s', _stored, _version)));
  END IF;
  RETURN _partition;
END
$$;
