-- classic_group_register: registers a group as a classic group, or converts an empty one.
--
-- Arguments: _current  the locked row; NULL if the name was never registered.
-- Returns:   the group's row; NULL if it is a queue or has members of another protocol.
-- Errors:    as store_group().
-- Tables:    group_definitions (written), group_members (read).
--
-- Conversion keeps the ID, generation and offsets, so an application can switch protocols with a restart. A queue has
-- no committed offsets to carry over.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_register(_current pgcursus_internal.group_definitions, _group text, _format text)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _current.registered IS NOT TRUE THEN
    _current := store_group(_current, _group, 'members', '', '{}');
  ELSIF _current.selector = 'members' AND _current.member_format = _format THEN
    RETURN _current;
  ELSIF _current.selector = 'queue' OR EXISTS (SELECT FROM group_members m WHERE m.group_id = _current.group_id) THEN
    RETURN NULL;
  END IF;
  UPDATE group_definitions g
     SET (selector, selector_text, member_format, protocol_type, protocol, leader_id, phase, phase_deadline, group_type) =
         ('members', '', _format, NULL, NULL, NULL, NULL, NULL, NULL)
   WHERE g.name = _group
  RETURNING g.* INTO STRICT _current;
  RETURN _current;
END
$$;
