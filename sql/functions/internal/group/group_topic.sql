-- group_topic: resolves the topic named in a group request.
--
-- Returns:   the group's only topic if _topic is a pattern that matches it; otherwise _topic.
--
-- A client that consumes by pattern also commits by pattern. Topic names never contain wildcards.
CREATE OR REPLACE FUNCTION pgcursus_internal.group_topic(_topics text[], _topic text)
RETURNS text
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT CASE WHEN _topic ~ '[*?]' AND cardinality(_topics) = 1
                   AND pgcursus_internal.matches_pattern(_topics[1], _topic)
              THEN _topics[1] ELSE _topic END
$$;
