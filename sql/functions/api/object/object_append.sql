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
