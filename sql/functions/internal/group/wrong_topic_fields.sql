-- wrong_topic_fields: builds the fields of topic_not_assigned_to_group; `expected` only for a single-topic group.
CREATE OR REPLACE FUNCTION pgcursus_internal.wrong_topic_fields(_selector text, _topics text[], _topic text)
RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT CASE _selector WHEN 'topic' THEN jsonb_build_object('expected', _topics[1], 'actual', _topic)
                        ELSE jsonb_build_object('actual', _topic) END
$$;
