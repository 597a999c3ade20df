-- classic_group_add_subscription: records a member's subscription and protocol type in a locked group, for monitoring.
--
-- Tables:    group_definitions (written), topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_add_subscription(_g pgcursus_internal.group_definitions, _topics text[], _type text)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
BEGIN
  IF _g.protocol_type = _type AND _g.topics @> coalesce(_topics, '{}') THEN
    RETURN _g;
  END IF;
  UPDATE group_definitions g
     SET (topics, partition_counts) =
         (SELECT coalesce(array_agg(t.name ORDER BY t.name), '{}'),
                 coalesce(array_agg(t.partition_count ORDER BY t.name), '{}')
            FROM topic_definitions t
           WHERE t.name = ANY (_g.topics || coalesce(_topics, '{}'))),
         protocol_type = _type
   WHERE g.name = _g.name
  RETURNING g.* INTO STRICT _g;
  RETURN _g;
END
$$;
