-- register_typed_group: registers a group with a group_type, or converts an empty one, which keeps its offsets.
--
-- Arguments: _current  the locked row; NULL if the name was never registered.
-- Returns:   the group's row; NULL if it is a queue or has members of another type.
-- Errors:    as store_group().
-- Tables:    group_definitions, group_members (written).
--
-- As in Kafka, a classic group is empty if its members have only been given their IDs (KIP-394).
CREATE OR REPLACE FUNCTION pgcursus_internal.register_typed_group(_current pgcursus_internal.group_definitions, _group text, _type text)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _current.registered IS NOT TRUE THEN
    _current := store_group(_current, _group, 'members', '', '{}');
  ELSIF _current.group_type = _type THEN
    RETURN _current;
  ELSIF _current.selector = 'queue'
        OR EXISTS (SELECT FROM group_members m
                    WHERE m.group_id = _current.group_id
                      AND (_current.selector <> 'members' OR _current.group_type IS NOT NULL OR m.protocols IS NOT NULL)) THEN
    RETURN NULL;
  END IF;
  DELETE FROM group_members m WHERE m.group_id = _current.group_id;
  -- Member epoch 0 means joining, so group epochs start at 1.
  UPDATE group_definitions g
     SET (selector, selector_text, group_type, protocol_type, generation, assignment_epoch) =
         ('members', '', _type, _type, greatest(g.generation, 1), greatest(g.generation, 1)),
         (member_format, protocol, leader_id, phase, phase_deadline, subscribed_topics, metadata_hash) =
         (NULL, NULL, NULL, NULL, NULL, NULL, NULL)
   WHERE g.name = _group
  RETURNING g.* INTO STRICT _current;
  RETURN _current;
END
$$;
