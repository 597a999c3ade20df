-- drop_acl_entry: deletes an ACL entry.
--
-- Arguments: as add_acl_entry(). All must equal those of the entry; they are not filters.
-- Returns:   false if the entry does not exist.
-- Example:   SELECT pgcursus.drop_acl_entry('topic', 'orders', 'User:role:analyst', 'read');
-- Errors:    topic_in_use if an outbox() table could no longer publish.
-- Tables:    as remove_acl_entries().
CREATE OR REPLACE FUNCTION pgcursus.drop_acl_entry(
  resource_type text, resource_name text, principal text, operation text,
  permission text DEFAULT 'allow', pattern_type text DEFAULT 'literal', host text DEFAULT '*')
RETURNS boolean
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT count(*) > 0 FROM remove_acl_entries(
    _resource_types => ARRAY[resource_type], _resource_names => ARRAY[resource_name],
    _pattern_types => ARRAY[pattern_type], _principals => ARRAY[principal], _hosts => ARRAY[host],
    _operations => ARRAY[operation], _permissions => ARRAY[permission])
$$;
