-- save_object_part: stores one part of an upload. The last part replaces any object of the same name.
--
-- Arguments: _upload    NULL starts an upload;
--            _position  the total size of the earlier parts. A repetition of the latest part is ignored.
-- Returns:   upload  the _upload of the next call.
-- Errors:    object_rejected {reason}, and as begin_object(), append_to_object() and finish_object().
-- Tables:    as begin_object(), append_to_object() and finish_object().
CREATE OR REPLACE FUNCTION pgcursus_internal.save_object_part(
  _name text, _store text, _content_type text, _upload bigint, _position bigint, _is_last boolean, _data bytea,
  OUT upload bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _store_id CONSTANT bigint := store_named(_store);
  _size     bigint;
BEGIN
  upload := _upload;
  IF upload IS NULL THEN
    upload := begin_object(_store, _name, _content_type);
  END IF;
  -- The broker has authorized only the store. The row lock waits for a concurrent part.
  PERFORM FROM object_versions v WHERE v.object_id = upload AND v.store_id = _store_id AND v.name = _name FOR UPDATE;
  IF NOT FOUND THEN
    PERFORM raise_error('object_rejected', jsonb_build_object(
      'reason', format('upload %s of object "%s" is not in progress', upload, _name)));
  END IF;
  _size := coalesce((SELECT c.position + octet_length(c.data) FROM object_chunks c
                      WHERE c.object_id = upload ORDER BY c.position DESC LIMIT 1), 0);
  IF _position = _size AND octet_length(_data) > 0 THEN
    _size := append_to_object(upload, _position, _data);
  ELSIF _position <> _size - octet_length(_data) THEN
    PERFORM raise_error('object_rejected', jsonb_build_object(
      'reason', format('invalid position %s: upload %s has %s bytes', _position, upload, _size)));
  END IF;
  IF _is_last THEN
    PERFORM finish_object(upload, _size);
  END IF;
END
$$;
