-- register_streams_group: checks the topology of a joining member. For the first one, it registers or converts the group.
--
-- Arguments: _current  the locked row; NULL if the name was never registered;
--            _topology  {epoch, subtopologies}; see streams_subtopologies.definition.
-- Returns:   status  NULL, or wrong_type, invalid_topology or invalid_request, in which case nothing has changed;
--            reason  the error message; registered  the group's row.
-- Errors:    as register_typed_group().
-- Tables:    group_definitions, streams_groups, streams_subtopologies (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.register_streams_group(
  _current pgcursus_internal.group_definitions, _group text, _topology jsonb,
  OUT status text, OUT reason text, OUT registered pgcursus_internal.group_definitions)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _epoch         CONSTANT int := (_topology -> 'epoch')::int;
  _known_epoch   int;
  _subtopologies jsonb;
BEGIN
  -- Kafka Streams numbers its subtopologies, and this order sorts numbers correctly.
  SELECT coalesce(jsonb_agg(s.definition ORDER BY length(s.definition ->> 'id'), s.definition ->> 'id' COLLATE "C"), '[]')
    INTO _subtopologies
    FROM jsonb_array_elements(_topology -> 'subtopologies') AS s (definition);
  IF _current.registered AND _current.group_type = 'streams' THEN
    registered := _current;
    SELECT s.topology_epoch INTO _known_epoch FROM streams_groups s WHERE s.group_id = _current.group_id;
    IF _epoch > _known_epoch OR (_epoch = _known_epoch AND _subtopologies <> streams_topology(_current.group_id)) THEN
      status := 'invalid_request';
      reason := format('streams group "%s" has a different topology, and topology updates are not supported: '
                       'delete the group or use another application ID', _group);
    END IF;
    RETURN;
  END IF;

  reason := streams_topology_error(_subtopologies);
  IF reason IS NOT NULL THEN
    status := 'invalid_topology';
    RETURN;
  END IF;
  registered := register_typed_group(_current, _group, 'streams');
  IF registered.name IS NULL THEN
    status := 'wrong_type';
    RETURN;
  END IF;
  DELETE FROM streams_groups s WHERE s.group_id = registered.group_id;  -- from before an earlier conversion
  INSERT INTO streams_groups (group_id, topology_epoch) VALUES (registered.group_id, _epoch);
  INSERT INTO streams_subtopologies (group_id, source_id, name, input_topics, is_stateful, definition)
  SELECT registered.group_id, s.number, s.definition ->> 'id', streams_input_topics(s.definition),
         s.definition -> 'changelogs' <> '[]', s.definition
    FROM jsonb_array_elements(_subtopologies) WITH ORDINALITY AS s (definition, number);
  UPDATE group_definitions g
     SET protocol = 'sticky',
         subscribed_topics = ARRAY(SELECT unnest(s.input_topics) FROM streams_subtopologies s WHERE s.group_id = g.group_id
                                   UNION
                                   SELECT i.name FROM streams_internal_topics(_subtopologies) i)
   WHERE g.name = _group
  RETURNING g.* INTO registered;
END
$$;
