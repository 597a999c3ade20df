-- upload_for_role: verifies that a caller may continue an upload, and returns its size so far.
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
