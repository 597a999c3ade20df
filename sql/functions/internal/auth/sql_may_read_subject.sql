-- sql_may_read_subject: tests whether the calling role may read a subject of the schema registry.
--
-- Tables:    acl_entries, topic_definitions (read), and as sql_may_read().
--
-- ACL entries name a subject as the topic _schema_SUBJECT. Without such entries, TOPIC-key and TOPIC-value follow their
-- topic, as in broker/auth/authorizer.c.
CREATE OR REPLACE FUNCTION pgcursus_internal.sql_may_read_subject(_subject text)
RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER PARALLEL RESTRICTED
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _name  CONSTANT text := '_schema_' || _subject;
  _topic CONSTANT text := substring(_subject FROM '^(.+)-(?:key|value)$');
BEGIN
  IF _topic IS NULL
     OR EXISTS (SELECT FROM acl_entries e
                 WHERE e.resource_type = 'topic'
                   AND CASE WHEN e.pattern_type = 'prefixed' THEN starts_with(_name, e.resource_name)
                            ELSE e.resource_name = _name END) THEN
    RETURN sql_may_read(_name, 'open', '{}');
  END IF;
  RETURN coalesce((SELECT sql_may_read(t.name, t.auth_policy, t.read_acl) FROM topic_definitions t WHERE t.name = _topic),
                  sql_may_read(_topic, 'open', '{}'));
END
$$;
