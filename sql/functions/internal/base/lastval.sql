-- Keeping the result of lastval() for the application.
--
-- Problem
--   lastval() returns the value of the session's last nextval(), whatever the sequence. PHP's PDO and Doctrine take the ID of
--   a new row from it. A trigger that publishes also calls nextval(), so they would get the ID of the record.
--
-- Design
--   A function that takes an ID calls saved_lastval() before, and restore_lastval() after it. PostgreSQL cannot return to the
--   application's sequence without advancing it, so restore_lastval() makes a sequence of its own the last one, and gives that
--   the saved value. Every role may read this sequence, because lastval() requires that.
--
-- Invariants
--   * saved_lastval() runs with the rights of the application's role, which alone may read its sequence.
--   * The sequence keeps the value only in the session's memory (do_setval() in PostgreSQL's sequence.c). Other sessions can
--     see it only between two calls within restore_lastval().

-- saved_lastval: returns lastval(), or 0 where that raises an error.
--
-- No function can make lastval() undefined again, except by DISCARD SEQUENCES, which would also discard every currval().
CREATE OR REPLACE FUNCTION pgcursus_internal.saved_lastval()
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
BEGIN
  RETURN pg_catalog.lastval();
EXCEPTION WHEN object_not_in_prerequisite_state OR insufficient_privilege THEN
  RETURN 0::bigint;
END
$$;

-- restore_lastval: makes lastval() return a value in this session.
--
-- Arguments: _value  from saved_lastval().
-- Returns:   0. Callers assign it, which is cheaper than PERFORM.
-- Tables:    restored_lastval (written).
--
-- CASE puts the three calls in order. The last one hides the value from other sessions, and leaves that of this session alone.
-- The body is parsed when the function is created, so it needs no SET clause, and can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.restore_lastval(_value bigint)
RETURNS bigint
LANGUAGE sql VOLATILE
RETURN CASE WHEN nextval('pgcursus_internal.restored_lastval') IS NULL THEN NULL
            WHEN setval('pgcursus_internal.restored_lastval', _value) IS NULL THEN NULL
            ELSE setval('pgcursus_internal.restored_lastval', 0, false) END;
