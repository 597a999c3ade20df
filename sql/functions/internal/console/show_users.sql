-- show_users: returns a page of the users, for the management API.
--
-- Arguments: _configured  a broker's sasl_users: an object with an array of permissions for each name;
--            _search      case-insensitive substring of the name, or NULL.
-- Returns:   users  ordered bytewise by principal; a configured user hides a stored one of the same name;
--            total  their number before paging.
-- Tables:    users (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.show_users(
  _configured jsonb, _search text, _limit bigint, _skip bigint, OUT users json, OUT total bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  WITH found AS (
    SELECT *
      FROM (SELECT u.principal, to_jsonb(u.permissions) AS permissions, 'database' AS source,
                   to_char(u.changed_at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"') AS changed_at
              FROM pgcursus_internal.users u
             WHERE NOT _configured ? u.principal
            UNION ALL
            SELECT c.key, c.value, 'configuration', NULL FROM jsonb_each(_configured) c) a
     WHERE strpos(lower(a.principal COLLATE "C"), lower(coalesce(_search, '') COLLATE "C")) > 0)
  SELECT (SELECT coalesce(json_agg(p ORDER BY p.principal), '[]')
            FROM (SELECT * FROM found f ORDER BY f.principal LIMIT _limit OFFSET greatest(_skip, 0)) p),
         (SELECT count(*) FROM found)
$$;
