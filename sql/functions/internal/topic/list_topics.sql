-- list_topics: all topics, with the columns that a broker needs to authorize and list them.
--
-- Arguments: none.
-- Returns:   one row per topic, in bytewise order of names.
-- Errors:    none.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_topics()
RETURNS TABLE (
  topic text, auth_policy text, read_acl text, log_id bigint, partition_count int,
  revision bigint, write_acl text, replication_factor int)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT t.name, t.auth_policy, array_to_string(t.read_acl, ','), t.log_id, t.partition_count,
         t.revision, array_to_string(t.write_acl, ','), t.replication_factor
    FROM topic_definitions t
   ORDER BY t.name
$$;
