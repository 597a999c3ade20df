-- inherit_acl_entries: copies the ACL entries that match only a topic to its new dead-letter topic, as literal entries.
-- Tables:    acl_entries (read), and as add_acl_entries().
CREATE OR REPLACE FUNCTION pgcursus_internal.inherit_acl_entries(_source pgcursus_internal.topic_definitions, _name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM add_acl_entries(array_agg('topic'::text), array_agg(_name), array_agg('literal'::text), array_agg(n.principal),
                          array_agg(n.host), array_agg(n.operation), array_agg(n.permission))
     FROM (SELECT e.* FROM matching_acl_entries('topic', _source.name) e
           EXCEPT
           SELECT e.* FROM matching_acl_entries('topic', _name) e) n;
END
$$;
