-- lock_queue: keeps a work queue as it is until the caller's transaction ends; one that does not exist is made.
--
-- Arguments: as make_queue().
-- Returns:   the group's id; NULL for a group of another kind.
-- Errors:    serialization_failure when the group or a topic is removed at the same time: try again.
-- Tables:    group_definitions (read), and as make_queue().
--
-- Any number of callers share a queue. What they look at under the lock is newer than the lock, at READ COMMITTED.
CREATE OR REPLACE FUNCTION pgcursus.lock_queue(_group text, _topics text[])
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _group_id bigint;
BEGIN
  PERFORM FROM group_definitions g
    WHERE g.name = _group AND g.registered AND g.selector = 'queue' AND g.topics @> _topics;
  IF NOT FOUND AND (make_queue(_group, _topics)).name IS NULL THEN
    RETURN NULL;
  END IF;
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
  SELECT g.group_id INTO _group_id
    FROM group_definitions g
   WHERE g.name = _group AND g.registered AND g.selector = 'queue' AND g.topics @> _topics;
  IF NOT FOUND THEN
    RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
      MESSAGE = format('group %s or a topic of it was removed at the same time', _group),
      HINT = 'Run the transaction again.';
  END IF;
  RETURN _group_id;
END
$$;
