-- trim_group_tombstones: deletes the rows of deleted groups, except for _kept.
--
-- Returns:   whether more may be due.
-- Tables:    group_definitions, lost_offsets (written).
--
-- Queues and groups of SQL workers stay longest, because their lost offsets are reported; then the last deleted.
--
-- store_group() starts a new name above forgotten_group_epoch, so the registration epoch of a name still never
-- decreases. A sequence is not transactional, so its new value is visible before the row disappears.
CREATE OR REPLACE FUNCTION pgcursus_internal.trim_group_tombstones(_kept int)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _limit CONSTANT int := 200;
  _name  text;
  _epoch bigint;
  _count int := 0;
BEGIN
  -- Concurrent calls could otherwise set the sequence back. No group has the empty name.
  IF NOT pg_try_advisory_xact_lock(group_lock_key('')) THEN
    RETURN false;
  END IF;
  FOR _name IN
    SELECT g.name FROM group_definitions g WHERE NOT g.registered
     ORDER BY g.registered_in_sql DESC, g.registered_at DESC OFFSET _kept LIMIT _limit
  LOOP
    CONTINUE WHEN NOT pg_try_advisory_xact_lock(group_lock_key(_name));
    SELECT g.registration_epoch INTO _epoch FROM group_definitions g WHERE g.name = _name AND NOT g.registered FOR UPDATE SKIP LOCKED;
    CONTINUE WHEN NOT FOUND;
    PERFORM setval('forgotten_group_epoch', _epoch) FROM forgotten_group_epoch f WHERE f.last_value < _epoch;
    DELETE FROM group_definitions g WHERE g.name = _name;
    DELETE FROM lost_offsets l WHERE l.group_name = _name;
    _count := _count + 1;
  END LOOP;
  RETURN _count = _limit;
END
$$;
