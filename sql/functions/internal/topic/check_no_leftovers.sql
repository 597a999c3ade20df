-- check_no_leftovers: rejects a new topic if a group still refers to a deleted topic of that name.
--
-- Arguments: _topic  the name of a topic that does not exist.
-- Returns:   nothing.
-- Errors:    PC001 topic_rejected {topic, reason}.
-- Tables:    group_definitions (read).
--
-- Deletion leaves no such reference, but a restored or repaired database may have one, which the new topic must not
-- inherit. Transactions refer to log ids, which are never reused.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_no_leftovers(_topic text)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _group text;
BEGIN
  SELECT g.name INTO _group
    FROM group_definitions g
   WHERE g.registered AND g.topics @> ARRAY[_topic]
   ORDER BY g.name
   LIMIT 1;
  IF FOUND THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object(
      'topic', _topic, 'reason', format(
        'lifecycle cleanup is pending: group %s belongs to a deleted topic of this name', _group)));
  END IF;
END
$$;
