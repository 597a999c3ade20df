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
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN append_to_object(object_append.upload, upload_for_role(object_append.upload), coalesce(object_append.data, ''));
END
$$;
