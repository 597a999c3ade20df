-- finish_object: completes an upload of _byte_count bytes, replacing any object of the same name.
--
-- Returns:   the creation time.
-- Errors:    object_not_found if the upload has expired; object_rejected if a chunk is missing; serialization_failure
--            above READ COMMITTED.
-- Tables:    object_versions (written), object_chunks (read).
--
-- It is idempotent. Readers of the replaced object have a minute to finish.
CREATE OR REPLACE FUNCTION pgcursus_internal.finish_object(_object_id bigint, _byte_count bigint)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _version pgcursus_internal.object_versions;
  _stored  bigint;
BEGIN
  SELECT v.* INTO _version FROM object_versions v WHERE v.object_id = _object_id FOR UPDATE;
  IF NOT FOUND OR _version.state = 'removing' THEN
    PERFORM raise_error('object_not_found', jsonb_build_object('object', _object_id));
  ELSIF _version.state <> 'written' THEN
    RETURN _version.touched_at;
  END IF;
  SELECT coalesce(sum(octet_length(c.data)), 0) INTO _stored FROM object_chunks c WHERE c.object_id = _object_id;
  IF _stored <> _byte_count THEN
    PERFORM raise_error('object_rejected', jsonb_build_object('reason',
      format('upload of object "%s" is incomplete: %s of %s bytes are stored', _version.name, _stored, _byte_count)));
  END IF;
  FOR _attempt IN 1 .. 10 LOOP
    UPDATE object_versions v
       SET state = 'replaced', touched_at = clock_timestamp()
     WHERE v.store_id = _version.store_id AND v.name = _version.name AND v.state = 'current';
    BEGIN
      UPDATE object_versions v
         SET state = 'current', byte_count = _byte_count, touched_at = clock_timestamp()
       WHERE v.object_id = _object_id
      RETURNING v.* INTO _version;
      RETURN _version.touched_at;
    EXCEPTION WHEN unique_violation THEN  -- a concurrent upload finished first: retry
    END;
  END LOOP;
  RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
    MESSAGE = format('object "%s" was replaced concurrently', _version.name), HINT = 'Retry the transaction.';
END
$$;
