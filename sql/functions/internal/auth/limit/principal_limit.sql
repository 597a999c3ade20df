-- principal_limit: returns a principal's limit: its own quota, else the default user's, else the brokers' setting.
--
-- Arguments: _limit  a column of client_quotas: max_groups, max_group_members, max_transactional_ids, max_subjects or
--              max_topics.
-- Returns:   NULL if there is no limit, or if quotas are suspended.
-- Tables:    client_quotas, broker_limits, cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.principal_limit(_principal text, _limit text)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _setting CONSTANT text := CASE _limit WHEN 'max_group_members' THEN _limit ELSE _limit || '_per_principal' END;
BEGIN
  IF NOT (SELECT s.enforces_quotas FROM cluster_settings s) THEN
    RETURN NULL;
  END IF;
  RETURN coalesce((SELECT (to_jsonb(q) ->> _limit)::bigint
                     FROM client_quotas q
                    WHERE q.principal IN (_principal, '*') AND q.client_id = '' AND to_jsonb(q) ->> _limit IS NOT NULL
                    ORDER BY q.principal = '*'
                    LIMIT 1),
                  (SELECT nullif((to_jsonb(l) ->> _setting)::bigint, 0) FROM broker_limits l));
END
$$;
