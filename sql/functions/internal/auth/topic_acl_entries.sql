-- topic_acl_entries: returns the ACL entries whose resource pattern matches a topic.
--
-- Tables:    acl_entries (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_acl_entries(_topic text)
RETURNS SETOF pgcursus_internal.acl_entries
LANGUAGE sql STABLE PARALLEL SAFE
AS $$
  SELECT e.*
    FROM pgcursus_internal.acl_entries e
   WHERE e.resource_type = 'topic'
     AND CASE WHEN e.pattern_type = 'prefixed' THEN starts_with(_topic, e.resource_name)
              ELSE e.resource_name IN ('*', _topic) END
$$;
