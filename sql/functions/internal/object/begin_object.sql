-- begin_object: begins to write an object, which nobody sees before finish_object().
--
-- Arguments: _store, _name  where it will be: 1 to 1,000 bytes each;
--            _content_type  or NULL.
-- Returns:   its number.
-- Errors:    store_not_found; object_refused, with a reason.
-- Tables:    object_stores (read), object_versions (written).
CREATE OR REPLACE FUNCTION pgcursus.begin_object(_store text, _name text, _content_type text)
RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _store_id  bigint := store_named(_store);
  _object_id bigint;
BEGIN
  IF coalesce(octet_length(_name), 0) NOT BETWEEN 1 AND 1000 THEN
    PERFORM refuse('object_refused', jsonb_build_object('reason', 'an object''s name has 1 to 1,000 bytes'));
  END IF;
  INSERT INTO object_versions (store_id, name, content_type) VALUES (_store_id, _name, _content_type)
  RETURNING object_id INTO _object_id;
  RETURN _object_id;
END
$$;
