-- retire_group: ends the registration of a group, and with it its offsets.
--
-- Arguments: _group  its name; it is locked, and has no members.
-- Returns:   nothing.
-- Errors:    none.
-- Tables:    group_definitions, queue_positions, queue_deliveries (written).
--
-- The name keeps its registration epoch, raised by one. The offsets belong to an incarnation that is no more, so
-- nobody sees them; trim_offset_commits() removes them.
CREATE OR REPLACE FUNCTION pgcursus.retire_group(_group text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _gone group_definitions;
BEGIN
  UPDATE group_definitions g
     SET registered = false, registration_epoch = g.registration_epoch + 1
   WHERE g.name = _group
  RETURNING g.* INTO _gone;
  IF _gone.selector = 'queue' THEN
    PERFORM move_queue(_gone.group_id, t.log_id, p.n, NULL)
       FROM topic_definitions t
      CROSS JOIN generate_series(0, t.partition_count - 1) AS p (n)
      WHERE t.name = ANY (_gone.topics);
  END IF;
  PERFORM announce('control', 'group ' || _group);
END
$$;
