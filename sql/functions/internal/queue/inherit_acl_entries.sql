-- inherit_acl_entries: adds the ACL entries that make a new dead-letter topic no more readable than its source.
--
-- Errors:    PC001 topic_rejected {topic, reason} if a prefixed entry would let every principal read only the copies.
-- Tables:    acl_entries (read), and as add_acl_entries().
--
-- Each entry that matches only the source is copied as a literal entry. A prefix can also match only the dead-letter
-- topic, as "orders." matches orders.dlq but not orders. Its principal is denied reading, unless it may read the source.
CREATE OR REPLACE FUNCTION pgcursus_internal.inherit_acl_entries(_source pgcursus_internal.topic_definitions, _name text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _of_source acl_entries[];
  _outsiders acl_entries[];
BEGIN
  _of_source := ARRAY(SELECT e
                        FROM acl_entries e
                       WHERE e.resource_type = 'topic'
                         AND CASE WHEN e.pattern_type = 'prefixed' THEN starts_with(_source.name, e.resource_name)
                                  ELSE e.resource_name IN ('*', _source.name) END);
  _outsiders := ARRAY(
    SELECT e
      FROM acl_entries e
     WHERE e.resource_type = 'topic' AND e.pattern_type = 'prefixed' AND starts_with(_name, e.resource_name)
       AND e.permission = 'allow' AND e.operation IN ('all', 'read')
       AND NOT EXISTS (SELECT
                         FROM unnest(_of_source) s
                        WHERE s.permission = 'allow' AND s.operation IN ('all', 'read')
                          AND s.principal IN (e.principal, 'User:*') AND s.host IN (e.host, '*'))
       AND NOT (cardinality(_of_source) = 0 AND _source.auth_policy = 'acl'
                AND _source.read_acl && ARRAY['*', substr(e.principal, 6)]));
  -- A deny entry for every principal would also lock out the source's readers.
  IF EXISTS (SELECT FROM unnest(_outsiders) o WHERE o.principal = 'User:*') THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _name, 'reason', format(
      'a prefixed ACL lets every principal read "%s" but not "%s": create the topic explicitly', _name, _source.name)));
  END IF;
  PERFORM add_acl_entries(array_agg('topic'::text), array_agg(_name), array_agg('literal'::text), array_agg(n.principal),
                          array_agg(n.host), array_agg(n.operation), array_agg(n.permission))
     FROM (SELECT s.principal, s.host, s.operation, s.permission
             FROM unnest(_of_source) s
            WHERE CASE WHEN s.pattern_type = 'prefixed' THEN NOT starts_with(_name, s.resource_name)
                       ELSE s.resource_name <> '*' END
            UNION ALL
           SELECT o.principal, o.host, 'read', 'deny' FROM unnest(_outsiders) o) n;
END
$$;
