-- Object stores from SQL.
--
-- Problem
--   An object can be too large for one bytea value, or for one short transaction. Readers must never see an object that
--   is only partly written.
--
-- Design
--   An object is stored in chunks. object_put() and object_get() transfer a whole object as one value. For a large
--   object, object_begin(), object_append() and object_finish() upload the chunks, in as many transactions as the
--   caller likes, and object_parts() returns one row per chunk. Each function passes the caller's ticket to its
--   NAME_as() function in the layer object.
--
-- Invariants
--   * An upload is invisible to readers until object_finish(), which replaces any object of the same name.
--   * object_get() and object_parts() are STABLE, so all chunks come from one snapshot, even if the object is replaced
--     meanwhile.

-- object_put: stores an object, replacing any object of the same name.
--
-- Arguments: store, name;
--            data          the whole content; object_begin() starts a chunked upload instead;
--            content_type  the media type, such as 'image/png'; optional.
-- Returns:   the size of the object in bytes.
-- Example:   SELECT pgcursus.object_put('backups', 'notes.txt', 'remember the milk', 'text/plain');
-- Errors:    undefined_object for an unknown store; insufficient_privilege if an ACL denies writing; object_rejected for
--            an invalid name.
-- Tables:    object_stores (read), object_versions, object_chunks (written).
CREATE OR REPLACE FUNCTION pgcursus.object_put(store text, name text, data bytea, content_type text DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.object_put_as(pgcursus_internal.caller_ticket(), store, name, data, content_type);
END
$$;

-- object_get: returns the content of an object as one value.
--
-- Arguments: store, name.
-- Returns:   the content, or NULL if the object does not exist. Use object_parts() for objects too large for one bytea.
-- Example:   SELECT pgcursus.text_of(pgcursus.object_get('backups', 'notes.txt'));
-- Errors:    undefined_object for an unknown store; insufficient_privilege if an ACL denies reading.
-- Tables:    as object_parts().
CREATE OR REPLACE FUNCTION pgcursus.object_get(store text, name text)
RETURNS bytea
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN pgcursus_internal.object_get_as(pgcursus_internal.caller_ticket(), store, name);
END
$$;

-- object_parts: returns the content of an object in chunks.
--
-- Arguments: store, name.
-- Returns:   one row per chunk of at most 128 KiB, in order, with the position of its first byte.
-- Example:   SELECT data FROM pgcursus.object_parts('backups', 'monday.tar');
-- Errors:    undefined_object for an unknown store or object; insufficient_privilege if an ACL denies reading.
-- Tables:    object_stores, object_versions, object_chunks (read).
--
-- Fetch through a cursor to bound the client's memory. The result stays consistent if the object is replaced meanwhile.
CREATE OR REPLACE FUNCTION pgcursus.object_parts(store text, name text)
RETURNS TABLE ("position" bigint, data bytea)
LANGUAGE sql STABLE
AS $$
  SELECT * FROM pgcursus_internal.object_parts_as(pgcursus_internal.caller_ticket(), store, name)
$$;

-- object_begin: starts a chunked upload of an object, which stays invisible until object_finish().
--
-- Arguments: store, name, content_type  as in object_put().
-- Returns:   the upload ID, for object_append() and object_finish().
-- Example:   SELECT pgcursus.object_begin('backups', 'monday.tar', 'application/x-tar');
-- Errors:    as object_put().
-- Tables:    as object_put().
CREATE OR REPLACE FUNCTION pgcursus.object_begin(store text, name text, content_type text DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.object_begin_as(pgcursus_internal.caller_ticket(), store, name, content_type);
END
$$;

-- object_append: appends a chunk to an object upload.
--
-- Arguments: upload  the ID returned by object_begin();
--            data    the chunk; 256 KiB per transaction has the least impact on other clients.
-- Returns:   the size of the upload so far, in bytes.
-- Example:   SELECT pgcursus.object_append(17, '\x00ff');
-- Errors:    undefined_object if the upload is not in progress; insufficient_privilege if an ACL denies writing.
-- Tables:    as object_put().
CREATE OR REPLACE FUNCTION pgcursus.object_append(upload bigint, data bytea)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.object_append_as(pgcursus_internal.caller_ticket(), upload, data);
END
$$;

-- object_finish: completes an upload, replacing any object of the same name.
--
-- Arguments: upload  the ID returned by object_begin().
-- Returns:   the size of the object in bytes.
-- Example:   SELECT pgcursus.object_finish(17);
-- Errors:    as object_append().
-- Tables:    as object_put().
CREATE OR REPLACE FUNCTION pgcursus.object_finish(upload bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pgcursus_internal.object_finish_as(pgcursus_internal.caller_ticket(), upload);
END
$$;

-- object_delete: deletes an object.
--
-- Arguments: store, name.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.object_delete('backups', 'notes.txt');
-- Errors:    as object_put(); object_not_found if the object does not exist.
-- Tables:    object_stores (read), object_versions (written).
CREATE OR REPLACE FUNCTION pgcursus.object_delete(store text, name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.object_delete_as(pgcursus_internal.caller_ticket(), store, name);
END
$$;

-- create_object_store: creates an object store if it does not exist.
--
-- Arguments: store  the name, 1 to 1,000 bytes.
-- Returns:   nothing.
-- Example:   SELECT pgcursus.create_object_store('backups');
-- Errors:    object_rejected, with a reason; limit_exceeded, for a client of a broker.
-- Tables:    object_stores (written), and as charge_principal().
--
-- For administrators, who may grant it to other roles.
CREATE OR REPLACE FUNCTION pgcursus.create_object_store(store text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.create_object_store_as(pgcursus_internal.caller_ticket(), store);
END
$$;
