-- remove_objects: a step of removing objects that were replaced or deleted a minute ago, and those that nobody has
-- finished to write for an hour.
--
-- Arguments: none.
-- Returns:   done  rows removed; more  whether there may be more.
-- Errors:    none.
-- Tables:    object_versions, object_chunks (written).
--
-- An object that takes more than one step is marked as `removing` by the first. It cannot be appended to, finished or
-- read from then on, and is due whatever the clock says.
CREATE OR REPLACE FUNCTION pgcursus.remove_objects(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _most      CONSTANT int := 64;  -- objects, and chunks: 8 MiB
  _left      int := _most;
  _count     int;
  _object_id bigint;
BEGIN
  done := 0;
  more := false;
  FOR _object_id IN
    SELECT v.object_id
      FROM object_versions v
     WHERE v.state <> 'current'
       AND v.touched_at < clock_timestamp() - CASE v.state WHEN 'replaced' THEN interval '1 minute' ELSE interval '1 hour' END
     ORDER BY v.touched_at
     LIMIT _most
       FOR UPDATE SKIP LOCKED
  LOOP
    more := true;
    DELETE FROM object_chunks c
     WHERE c.object_id = _object_id
       AND c.position IN (SELECT o.position FROM object_chunks o WHERE o.object_id = _object_id ORDER BY o.position LIMIT _left);
    GET DIAGNOSTICS _count = ROW_COUNT;
    done := done + _count;
    _left := _left - _count;
    IF _left = 0 THEN
      UPDATE object_versions v SET state = 'removing', touched_at = '-infinity' WHERE v.object_id = _object_id;
      EXIT;
    END IF;
    DELETE FROM object_versions v WHERE v.object_id = _object_id;
    done := done + 1;
  END LOOP;
END
$$;
