-- peer_take_group: makes a group one whose members divide its partitions, if nobody is in it who does otherwise.
--
-- Arguments: _current  the locked row of the name; NULL when it was never registered;
--            _group, _format  as peer_join().
-- Returns:   the group's row; NULL when it belongs to others.
-- Errors:    as store_group().
-- Tables:    group_definitions (written), group_members (read).
--
-- An empty group is taken over as it is: its id, its generation and its offsets stay, so that an application moves
-- from one protocol to another by stopping and starting it. A work queue has no offsets that others could go by.
CREATE OR REPLACE FUNCTION pgcursus.peer_take_group(_current pgcursus.group_definitions, _group text, _format text)
RETURNS pgcursus.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _current.registered IS NOT TRUE THEN
    _current := store_group(_current, _group, 'members', '', '{}');
  ELSIF _current.selector = 'members' AND _current.member_format = _format THEN
    RETURN _current;
  ELSIF _current.selector = 'queue' OR EXISTS (SELECT FROM group_members m WHERE m.group_id = _current.group_id) THEN
    RETURN NULL;
  END IF;
  UPDATE group_definitions g
     SET (selector, selector_text, member_format, protocol_type, protocol, leader_id, phase, phase_deadline) =
         ('members', '', _format, NULL, NULL, NULL, NULL, NULL)
   WHERE g.name = _group
  RETURNING g.* INTO STRICT _current;
  RETURN _current;
END
$$;
