-- append_to_object: stores a piece of an object that is being written.
--
-- Arguments: _object_id  from begin_object();
--            _position   of the piece's first byte;
--            _data       the piece.
-- Returns:   the position behind it.
-- Errors:    object_not_found when it is not being written, or was given up.
-- Tables:    object_versions, object_chunks (written).
--
-- The same piece may be sent again.
CREATE OR REPLACE FUNCTION pgcursus.append_to_object(_object_id bigint, _position bigint, _data bytea)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _chunk CONSTANT int := 131072;
BEGIN
  UPDATE object_versions v SET touched_at = clock_timestamp() WHERE v.object_id = _object_id AND v.state = 'written';
  IF NOT FOUND THEN
    PERFORM refuse('object_not_found', jsonb_build_object('object', _object_id));
  END IF;
  INSERT INTO object_chunks (object_id, position, data)
  SELECT _object_id, _position + c.first, substr(_data, c.first + 1, _chunk)
    FROM generate_series(0, octet_length(_data) - 1, _chunk) AS c (first)
      ON CONFLICT DO NOTHING;
  RETURN _position + octet_length(_data);
END
$$;
