-- Object stores: uploading, reading and deleting named objects.
--
-- Problem
--   An object can be larger than a request or a bytea value, so it is written and read in several transactions.
--   Overwriting its chunks in place would show readers a mixture of two versions, and an abandoned upload would destroy
--   the old version.
--
-- Design
--   Each upload is a row of object_versions with its own ID, and its data is in object_chunks. begin_object() creates
--   the version in the state written, append_to_object() adds chunks of at most 128 KiB, and finish_object() makes the
--   version current. put_object() does all three in one call. A reader resolves the name with find_object(), and then
--   calls read_object() with the ID.
--
--   Replacing or deleting an object only sets its state to replaced. The housekeeping step remove_objects() deletes
--   such versions after a minute, and idle uploads after an hour. The functions NAME_as() implement the SQL API, and
--   authorize the caller with store_for_role() or upload_for_role().
--
-- Invariants
--   * A name has at most one current version (object_versions_current). finish_object() retries if a concurrent upload
--     finishes first.
--   * finish_object() makes a version current only if its chunks have the stated size in total, and append_to_object()
--     accepts chunks only in the state written.
--   * A version that has lost some of its chunks is in the state removing (remove_objects()). It can no longer be read,
--     appended to or finished.

-- put_object: stores a small object in one call and returns its creation time.
--
-- Errors:    as begin_object() and finish_object().
-- Tables:    as begin_object(), append_to_object() and finish_object().
CREATE OR REPLACE FUNCTION pgcursus_internal.put_object(_store text, _name text, _content_type text, _data bytea)
RETURNS timestamptz
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _object_id bigint := begin_object(_store, _name, _content_type);
BEGIN
  RETURN finish_object(_object_id, append_to_object(_object_id, 0, _data));
END
$$;

-- create_object_store_as: implements create_object_store() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.create_object_store_as(_ticket text, store text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _creator pg_catalog.text;
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.create_object_store');
  PERFORM force_synchronous_commit();
  IF coalesce(octet_length(create_object_store_as.store), 0) NOT BETWEEN 1 AND 1000 THEN
    PERFORM raise_error('object_rejected', jsonb_build_object('reason', 'object store name must have 1 to 1000 bytes'));
  END IF;
  INSERT INTO object_stores (name) VALUES (create_object_store_as.store) ON CONFLICT DO NOTHING;
  IF FOUND THEN
    _creator := charge_principal('max_topics', format('object store "%s"', create_object_store_as.store));
    UPDATE object_stores s SET created_by = _creator WHERE s.name = create_object_store_as.store;
    PERFORM audit('create_object_store', 'object_store', create_object_store_as.store);
  END IF;
END
$$;

-- begin_object: starts an upload, which is invisible until finish_object(), and returns its object ID.
--
-- Errors:    store_not_found; object_rejected, with a reason.
-- Tables:    object_stores (read), object_versions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.begin_object(_store text, _name text, _content_type text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _store_id  bigint := store_named(_store);
  _object_id bigint;
BEGIN
  IF coalesce(octet_length(_name), 0) NOT BETWEEN 1 AND 1000 THEN
    PERFORM raise_error('object_rejected', jsonb_build_object('reason', 'object name must have 1 to 1000 bytes'));
  END IF;
  INSERT INTO object_versions (store_id, name, content_type) VALUES (_store_id, _name, _content_type)
  RETURNING object_id INTO _object_id;
  RETURN _object_id;
END
$$;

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

-- find_object: returns the ID, size, content type and creation time of an object.
--
-- Errors:    store_not_found, object_not_found.
-- Tables:    object_stores, object_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.find_object(
  _store text, _name text, OUT object_id bigint, OUT byte_count bigint, OUT content_type text, OUT created_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _store_id bigint := store_named(_store);
BEGIN
  SELECT v.object_id, v.byte_count, v.content_type, v.touched_at
    INTO find_object.object_id, find_object.byte_count, find_object.content_type, find_object.created_at
    FROM object_versions v
   WHERE v.store_id = _store_id AND v.name = _name AND v.state = 'current';
  IF NOT FOUND THEN
    PERFORM raise_error('object_not_found', jsonb_build_object('object', _name));
  END IF;
END
$$;

-- read_object: returns up to _chunks chunks of an object, starting at a chunk's byte position.
--
-- Returns:   no rows once housekeeping has started to remove the object.
-- Tables:    object_versions, object_chunks (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.read_object(_object_id bigint, _position bigint, _chunks int)
RETURNS SETOF bytea
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT c.data
    FROM object_chunks c
   WHERE c.object_id = _object_id AND c.position >= _position
     AND EXISTS (SELECT FROM object_versions v WHERE v.object_id = _object_id AND v.state <> 'removing')
   ORDER BY c.position
   LIMIT _chunks
$$;

-- list_objects: lists the objects of a store, ordered bytewise by name.
--
-- Errors:    store_not_found.
-- Tables:    object_stores, object_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_objects(_store text)
RETURNS TABLE (name text, byte_count bigint, content_type text, created_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _store_id bigint := store_named(_store);
BEGIN
  RETURN QUERY
  SELECT v.name, v.byte_count, v.content_type, v.touched_at
    FROM object_versions v
   WHERE v.store_id = _store_id AND v.state = 'current'
   ORDER BY v.name;
END
$$;

-- delete_object: marks an object as deleted. Housekeeping removes its chunks.
--
-- Errors:    store_not_found, object_not_found.
-- Tables:    object_stores (read), object_versions (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.delete_object(_store text, _name text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _store_id bigint := store_named(_store);
BEGIN
  UPDATE object_versions v
     SET state = 'replaced', touched_at = clock_timestamp()
   WHERE v.store_id = _store_id AND v.name = _name AND v.state = 'current';
  IF NOT FOUND THEN
    PERFORM raise_error('object_not_found', jsonb_build_object('object', _name));
  END IF;
END
$$;

-- remove_objects: housekeeping step that removes objects replaced or deleted a minute ago, and uploads idle for an
-- hour.
--
-- Returns:   done  the number of rows deleted; more  whether work may remain.
-- Tables:    object_versions, object_chunks (written).
--
-- An object that needs several steps is marked `removing` by the first. From then on it cannot be appended to, finished
-- or read, and is due regardless of the clock.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_objects(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _max_count CONSTANT int := 64;  -- limits both objects and chunks (8 MiB)
  _from      CONSTANT pg_catalog.timestamptz := sweep_start('pgcursus.objects_sweep');
  _before    CONSTANT pg_catalog.timestamptz := clock_timestamp() - interval '1 minute';
  _position  pg_catalog.timestamptz;
  _left      int := _max_count;
  _count     int;
  _object_id bigint;
BEGIN
  done := 0;
  more := false;
  FOR _object_id, _position IN
    SELECT v.object_id, v.touched_at
      FROM object_versions v
     WHERE v.state <> 'current' AND v.touched_at >= _from AND v.touched_at < _before
       AND (v.state = 'replaced' OR v.touched_at < clock_timestamp() - interval '1 hour')
     ORDER BY v.touched_at
     LIMIT _max_count
       FOR UPDATE SKIP LOCKED
  LOOP
    more := true;
    DELETE FROM object_chunks c
     WHERE c.ctid = ANY (ARRAY(SELECT o.ctid FROM object_chunks o WHERE o.object_id = _object_id ORDER BY o.position LIMIT _left));
    GET DIAGNOSTICS _count = ROW_COUNT;
    done := done + _count;
    _left := _left - _count;
    IF _left = 0 THEN
      UPDATE object_versions v SET state = 'removing', touched_at = '-infinity' WHERE v.object_id = _object_id;
      _position := '-infinity';
      EXIT;
    END IF;
    DELETE FROM object_versions v WHERE v.object_id = _object_id;
    done := done + 1;
  END LOOP;
  PERFORM end_sweep('pgcursus.objects_sweep', coalesce(_position, _before));
END
$$;

-- object_put_as: implements object_put() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_put_as(
  _ticket text, store text, name text, data bytea, content_type text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM put_object(store_for_role(verified_caller(_ticket), 'write_store', object_put_as.store),
                     object_put_as.name, object_put_as.content_type, coalesce(object_put_as.data, ''));
  RETURN coalesce(octet_length(object_put_as.data), 0)::bigint;
END
$$;

-- object_begin_as: implements object_begin() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_begin_as(_ticket text, store text, name text, content_type text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN begin_object(store_for_role(verified_caller(_ticket), 'write_store', object_begin_as.store),
                      object_begin_as.name, object_begin_as.content_type);
END
$$;

-- object_append_as: implements object_append() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_append_as(_ticket text, upload bigint, data bytea)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  RETURN append_to_object(object_append_as.upload, upload_for_role(verified_caller(_ticket), object_append_as.upload),
                          coalesce(object_append_as.data, ''));
END
$$;

-- object_finish_as: implements object_finish() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_finish_as(_ticket text, upload bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _byte_count bigint := upload_for_role(verified_caller(_ticket), object_finish_as.upload);
BEGIN
  PERFORM finish_object(object_finish_as.upload, _byte_count);
  RETURN _byte_count;
END
$$;

-- object_get_as: implements object_get() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_get_as(_ticket text, store text, name text)
RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _store pg_catalog.text := store_for_role(verified_caller(_ticket), 'read_store', object_get_as.store);
BEGIN
  RETURN (SELECT coalesce((SELECT string_agg(c.data, '' ORDER BY c.position) FROM object_chunks c WHERE c.object_id = v.object_id), '')
            FROM object_versions v
           WHERE v.store_id = (SELECT s.store_id FROM object_stores s WHERE s.name = _store)
             AND v.name = object_get_as.name AND v.state = 'current');
END
$$;

-- object_parts_as: implements object_parts() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_parts_as(_ticket text, store text, name text)
RETURNS TABLE ("position" bigint, data bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _store     pg_catalog.text := store_for_role(verified_caller(_ticket), 'read_store', object_parts_as.store);
  _object_id bigint := (SELECT v.object_id
                          FROM object_versions v
                         WHERE v.store_id = (SELECT s.store_id FROM object_stores s WHERE s.name = _store)
                           AND v.name = object_parts_as.name AND v.state = 'current');
BEGIN
  IF _object_id IS NULL THEN  -- no rows would look like an empty object
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('object "%s" does not exist in store "%s"', object_parts_as.name, _store);
  END IF;
  RETURN QUERY SELECT c.position, c.data FROM object_chunks c WHERE c.object_id = _object_id ORDER BY c.position;
END
$$;

-- object_delete_as: implements object_delete() for the role that _ticket proves; see verified_caller().
CREATE OR REPLACE FUNCTION pgcursus_internal.object_delete_as(_ticket text, store text, name text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM delete_object(store_for_role(verified_caller(_ticket), 'write_store', object_delete_as.store), object_delete_as.name);
END
$$;

-- store_named: returns the ID of an object store.
--
-- Errors:    store_not_found.
-- Tables:    object_stores (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_named(_store text)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
#print_strict_params off
DECLARE
  _store_id bigint;
BEGIN
  SELECT s.store_id INTO _store_id FROM object_stores s WHERE s.name = _store;
  IF NOT FOUND THEN
    PERFORM raise_error('store_not_found', jsonb_build_object('store', _store));
  END IF;
  RETURN _store_id;
END
$$;

-- store_for_role (private): verifies that a caller may read or write an object store, and returns its name.
--
-- Errors:    undefined_object for an unknown store; insufficient_privilege if an ACL denies access.
-- Tables:    object_stores (read), and as find_denial().
--
CREATE OR REPLACE FUNCTION pgcursus_internal.store_for_role(_caller pgcursus_internal.sql_caller, _operation text, _store text)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  PERFORM authorize(_caller, _operation, 'store', _store);
  IF NOT EXISTS (SELECT FROM object_stores s WHERE s.name = _store) THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('object store "%s" does not exist', _store);
  END IF;
  RETURN _store;
END
$$;

-- upload_for_role (private): verifies that a caller may continue an upload, and returns its size so far.
--
-- Errors:    undefined_object if the upload is not in progress; insufficient_privilege if an ACL denies writing.
-- Tables:    object_stores, object_versions, object_chunks (read), and as find_denial(); object_versions (locked).
--
-- The row lock waits for a concurrent append, so that its bytes are counted.
CREATE OR REPLACE FUNCTION pgcursus_internal.upload_for_role(_caller pgcursus_internal.sql_caller, _upload bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _store text;
BEGIN
  SELECT s.name INTO _store
    FROM object_versions v
    JOIN object_stores s USING (store_id)
   WHERE v.object_id = _upload AND v.state = 'written'
     FOR UPDATE OF v;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'undefined_object',
      MESSAGE = format('upload %s is not in progress', coalesce(_upload::text, 'NULL')),
      HINT = 'Pass the ID returned by object_begin(). Uploads expire after an hour of inactivity.';
  END IF;
  PERFORM authorize(_caller, 'write_store', 'store', _store);
  RETURN coalesce((SELECT c.position + octet_length(c.data)
                     FROM object_chunks c
                    WHERE c.object_id = _upload
                    ORDER BY c.position DESC
                    LIMIT 1), 0);
END
$$;
