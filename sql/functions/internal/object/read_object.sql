-- read_object: a piece of an object.
--
-- Arguments: _object_id  from find_object();
--            _position   where a chunk begins;
--            _chunks     how many of them.
-- Returns:   a row for each chunk, in order; none when the object was replaced and its removal has begun.
-- Errors:    none.
-- Tables:    object_versions, object_chunks (read).
CREATE OR REPLACE FUNCTION pgcursus.read_object(_object_id bigint, _position bigint, _chunks int)
RETURNS SETOF bytea
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
  SELECT c.data
    FROM object_chunks c
   WHERE c.object_id = _object_id AND c.position >= _position
     AND EXISTS (SELECT FROM object_versions v WHERE v.object_id = _object_id AND v.state <> 'removing')
   ORDER BY c.position
   LIMIT _chunks
$$;
