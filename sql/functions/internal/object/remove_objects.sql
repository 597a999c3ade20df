-- remove_objects: housekeeping step that removes objects replaced or deleted a minute ago, and uploads idle for an
-- hour.
--
-- Returns:   done  the number of rows deleted; more  whether work may remain.
-- Tables:    object_versions, object_chunks (written).
--
-- An object that needs several steps is marked `removing` by the first. From then on it cannot be appended to, finished
-- or read, and is due regardless of the clock.
CREATE OR REPLACE FUNCTION pgcursus_internal.remove_objects(OUT done bigint, OUT more boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _max_count CONSTANT int := 64;  -- limits both objects and chunks (8 MiB)
  _from      CONSTANT pg_catalog.timestamptz := sweep_start('pgcursus.objects_sweep');
  _before    CONSTANT pg_catalog.timestamptz := clock_timestamp() - interval '1 minute';
  _position  pg_catalog.timestamptz;
  _left      int := _max_count;
  _count     int;
  _object_id bigint;
BEGIN
  done := 0;
  more := false;
  FOR _object_id, _position IN
    SELECT v.object_id, v.touched_at
      FROM object_versions v
     WHERE v.state <> 'current' AND v.touched_at >= _from AND v.touched_at < _before
       AND (v.state = 'replaced' OR v.touched_at < clock_timestamp() - interval '1 hour')
     ORDER BY v.touched_at
     LIMIT _max_count
       FOR UPDATE SKIP LOCKED
  LOOP
    more := true;
    DELETE FROM object_chunks c
     WHERE c.ctid = ANY (ARRAY(SELECT o.ctid FROM object_chunks o WHERE o.object_id = _object_id ORDER BY o.position LIMIT _left));
    GET DIAGNOSTICS _count = ROW_COUNT;
    done := done + _count;
    _left := _left - _count;
    IF _left = 0 THEN
      UPDATE object_versions v SET state = 'removing', touched_at = '-infinity' WHERE v.object_id = _object_id;
      _position := '-infinity';
      EXIT;
    END IF;
    DELETE FROM object_versions v WHERE v.object_id = _object_id;
    done := done + 1;
  END LOOP;
  PERFORM end_sweep('pgcursus.objects_sweep', coalesce(_position, _before));
END
$$;
