-- append_to_object: idempotently stores data at byte _position of an upload, and returns the next position.
--
-- Errors:    object_not_found if the upload is not in progress; as check_storage_limit().
-- Tables:    object_versions, object_chunks (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.append_to_object(_object_id bigint, _position bigint, _data bytea)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _chunk CONSTANT int := 131072;
BEGIN
  UPDATE object_versions v SET touched_at = clock_timestamp() WHERE v.object_id = _object_id AND v.state = 'written';
  IF NOT FOUND THEN
    PERFORM raise_error('object_not_found', jsonb_build_object('object', _object_id));
  END IF;
  PERFORM check_storage_limit();
  INSERT INTO object_chunks (object_id, position, data)
  SELECT _object_id, _position + c.first, substr(_data, c.first + 1, _chunk)
    FROM generate_series(0, octet_length(_data) - 1, _chunk) AS c (first)
      ON CONFLICT DO NOTHING;
  RETURN _position + octet_length(_data);
END
$$;
