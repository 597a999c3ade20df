-- An upgrade must not widen access, a deny entry must deny, and an operation says what it destroys.

COMMENT ON COLUMN pgcursus_internal.topic_definitions.deleted_source IS
  'The name and the last read policy of the topic whose readers alone may read this one; see dead_letter_source().';

-- Release 0.4.0 let only the readers of a topic read the topic NAME.dlq, also if no queue wrote it. Migration 63 has ended that for an
-- application's own topics. Those that the rule was protecting get it back. prepare.sql sets the setting only for such an upgrade.
WITH earlier AS (
  SELECT nullif(current_setting('pgcursus.deleted_sources', true), '')::jsonb AS sources
), guarded AS (
  SELECT t.topic_id,
         CASE WHEN s.name IS NULL THEN e.sources -> t.name
              ELSE jsonb_build_object('name', s.name, 'auth_policy', s.auth_policy, 'read_acl', s.read_acl) END AS source
    FROM earlier e
    JOIN pgcursus_internal.topic_definitions t ON t.dead_letters_of IS NULL AND right(t.name, 4) IN ('.dlq', '.DLQ')
   CROSS JOIN LATERAL (
      SELECT coalesce((SELECT l.name
                         FROM pgcursus_internal.topic_definitions l
                        WHERE length(t.name) = 249 AND length(l.name) > 245 AND left(t.name, -4) = left(l.name, 212) || '-' || md5(l.name)),
                      left(t.name, -4)) AS name) n
    LEFT JOIN pgcursus_internal.topic_definitions s ON s.name = n.name
   WHERE e.sources IS NOT NULL AND (s.name IS NOT NULL OR e.sources ? t.name)
)
UPDATE pgcursus_internal.topic_definitions t
   SET deleted_source = g.source
  FROM guarded g
 WHERE t.topic_id = g.topic_id
   AND (g.source ->> 'auth_policy' IN ('acl', 'deny_read')
        OR EXISTS (SELECT
                     FROM pgcursus_internal.acl_entries a
                    WHERE a.resource_type = 'topic'
                      AND CASE a.pattern_type WHEN 'prefixed' THEN starts_with(g.source ->> 'name', a.resource_name)
                                              ELSE a.resource_name IN ('*', g.source ->> 'name') END)
        OR EXISTS (SELECT FROM pgcursus_internal.acl_entries a WHERE a.resource_type = 'topic' AND a.resource_name = t.name));

-- Release 0.4.0 accepted a principal without its type, which matched no client.
WITH untyped AS (
  DELETE FROM pgcursus_internal.acl_entries a
   WHERE a.permission = 'deny' AND a.principal !~ '^[A-Z][A-Za-z]*:' AND octet_length(a.principal) <= 495
  RETURNING a.*
)
INSERT INTO pgcursus_internal.acl_entries
SELECT u.resource_type, u.resource_name, u.pattern_type, 'User:' || regexp_replace(u.principal, '^user:', ''), u.host, u.operation, u.permission
  FROM untyped u
    ON CONFLICT DO NOTHING;

-- Something that an operation would destroy; see management/effects.sql.
CREATE TYPE pgcursus_internal.effect AS (
  kind        text,    -- What is affected, such as jobs.
  name        text,    -- The queue, group or schedule, or NULL.
  count       bigint,  -- How many, or NULL.
  message     text,    -- A sentence for the operator.
  needs_force boolean  -- The operation is refused unless the caller insists.
);
