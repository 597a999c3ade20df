-- object_append: adds the next piece of an object that is being written.
--
-- Arguments: upload  from object_begin();
--            data    the piece; a quarter of a megabyte, in a transaction of its own, disturbs others least.
-- Returns:   how many bytes it has now.
-- Example:   SELECT pgcursus.object_append(17, '\x00ff');
-- Errors:    undefined_object when it is not being written; insufficient_privilege where an ACL denies writing.
-- Tables:    as object_put().
CREATE OR REPLACE FUNCTION pgcursus.object_append(upload bigint, data bytea)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN append_to_object(object_append.upload, upload_for_role(object_append.upload), coalesce(object_append.data, ''));
END
$$;
