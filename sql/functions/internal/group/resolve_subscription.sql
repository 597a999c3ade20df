-- resolve_subscription: resolves a selector to sorted topic names and locks those topics in shared mode.
--
-- Arguments: _allowed  the only topics that a pattern may match; NULL: all.
-- Errors:    PC001 invalid_subscription {reason} if a pattern matches nothing; topic_not_found {topic}; group_differs
--            {reason} for a duplicate topic.
-- Tables:    topic_definitions (locked).
CREATE OR REPLACE FUNCTION pgcursus_internal.resolve_subscription(
  _group text, _selector text, _selector_text text, _allowed text[] DEFAULT NULL)
RETURNS text[]
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _named   text[];
  _missing text;
BEGIN
  IF _selector = 'pattern' THEN
    SELECT array_agg(t.name ORDER BY t.name) INTO _named
      FROM topic_definitions t
     WHERE (_allowed IS NULL OR t.name = ANY (_allowed)) AND matches_pattern(t.name, _selector_text);
    IF _named IS NULL THEN
      PERFORM raise_error('invalid_subscription', jsonb_build_object(
        'reason', format('the pattern %s matches no topic', _selector_text)));
    END IF;
  ELSE
    _named := CASE _selector WHEN 'topic' THEN ARRAY[_selector_text]
                             ELSE string_to_array(_selector_text, ',') END;
  END IF;
  -- The row lock prevents dropping a topic or adding partitions to it.
  PERFORM t.name FROM topic_definitions t WHERE t.name = ANY (_named) ORDER BY t.name FOR SHARE;
  SELECT n.name INTO _missing
    FROM unnest(_named) WITH ORDINALITY AS n (name, ordinal)
   WHERE NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = n.name)
   ORDER BY n.ordinal
   LIMIT 1;
  IF FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _missing));
  END IF;
  IF cardinality(_named) <> (SELECT count(DISTINCT n.name) FROM unnest(_named) AS n (name)) THEN
    PERFORM raise_error('group_differs', jsonb_build_object(
      'reason', format('the subscription of group %s contains a duplicate topic', _group)));
  END IF;
  RETURN (SELECT array_agg(n.name ORDER BY n.name COLLATE "C") FROM unnest(_named) AS n (name));
END
$$;
