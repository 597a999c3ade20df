-- lock_group: locks a group exclusively until the transaction ends.
--
-- Returns:   the group's row, even if it is no longer registered; NULL if the name was never registered.
-- Errors:    serialization_failure above READ COMMITTED after a concurrent change.
-- Tables:    group_definitions (locked), and as classic_group_advance().
--
-- The row is locked before the advisory lock. Writers thus queue on the row, and offset commits can take the shared
-- lock between two of them.
--
-- A rebalance deadline that has passed is applied first, so a late request never counts as on time.
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_group(_group text)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _found group_definitions;
BEGIN
  SELECT g.* INTO _found FROM group_definitions g WHERE g.name = _group FOR UPDATE;
  PERFORM pg_advisory_xact_lock(group_lock_key(_group));
  IF _found.registered AND _found.selector = 'members' AND _found.phase_deadline <= clock_timestamp() THEN
    RETURN classic_group_advance(_found);
  END IF;
  RETURN _found;
END
$$;
