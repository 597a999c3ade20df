-- group_in_use: returns the first group that has members and a broker-side assignment on a topic, or NULL.
--
-- Tables:    group_definitions, group_members (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_in_use(_topic text)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT g.name
    FROM group_definitions g
   WHERE g.registered AND g.topics @> ARRAY[_topic] AND g.selector NOT IN ('members', 'queue')
     AND EXISTS (SELECT FROM group_members m WHERE m.group_id = g.group_id)
   ORDER BY g.name
   LIMIT 1
$$;
