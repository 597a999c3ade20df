-- group_topic: the topic of a group that a request means.
--
-- Arguments: _topics  the group's; _topic  as the request names it.
-- Returns:   the group's topic, when it has one only and the request names a pattern that matches it;
--            else _topic itself.
-- Errors:    none.
-- Tables:    none.
--
-- Who reads by a pattern commits by it. A topic's own name never has a wildcard.
CREATE OR REPLACE FUNCTION pgcursus.group_topic(_topics text[], _topic text)
RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN _topic ~ '[*?]' AND cardinality(_topics) = 1
                   AND pgcursus.matches_pattern(_topics[1], _topic)
              THEN _topics[1] ELSE _topic END
$$;
