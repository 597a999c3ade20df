-- upload_for_role: looks whether an object is being written, and by whom the calling SQL user may stand in for.
--
-- Arguments: _upload  from object_begin().
-- Returns:   how many bytes it has.
-- Errors:    undefined_object when it is not being written; insufficient_privilege where an ACL says no.
-- Tables:    object_stores, object_versions, object_chunks (read), and as acl_permits(); object_versions (locked).
--
-- Who adds a piece at the same time is waited for, so that its bytes are counted.
CREATE OR REPLACE FUNCTION pgcursus.upload_for_role(_upload bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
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
      MESSAGE = format('object %s is not being written', coalesce(_upload::text, 'NULL')),
      HINT = 'object_begin() gives the number. What gets no piece for an hour is removed.';
  END IF;
  PERFORM store_for_role(_store, 'write');
  RETURN coalesce((SELECT c.position + octet_length(c.data)
                     FROM object_chunks c
                    WHERE c.object_id = _upload
                    ORDER BY c.position DESC
                    LIMIT 1), 0);
END
$$;
