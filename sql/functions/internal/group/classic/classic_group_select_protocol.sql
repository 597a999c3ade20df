-- classic_group_select_protocol: selects a classic group's protocol by vote; NULL if the members have none in common.
--
-- Tables:    group_members (read).
--
-- Each member votes for its preferred protocol among those that all support. The leader breaks ties.
CREATE OR REPLACE FUNCTION pgcursus_internal.classic_group_select_protocol(_group_id bigint, _leader_id text)
RETURNS text
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  WITH voters AS (
    SELECT m.member_id, m.protocols
      FROM group_members m
     WHERE m.group_id = _group_id AND m.protocols IS NOT NULL
  ), shared AS (
    SELECT p.name
      FROM voters v
     CROSS JOIN LATERAL (SELECT DISTINCT unnest(v.protocols)) AS p (name)
     GROUP BY p.name
    HAVING count(*) = (SELECT count(*) FROM voters)
  )
  SELECT b.name
    FROM voters v
   CROSS JOIN LATERAL (
         SELECT p.name
           FROM unnest(v.protocols) WITH ORDINALITY AS p (name, ordinal)
           JOIN shared s USING (name)
          ORDER BY p.ordinal
          LIMIT 1) b
   GROUP BY b.name
   ORDER BY count(*) DESC, bool_or(v.member_id = _leader_id) DESC, b.name COLLATE "C"
   LIMIT 1
$$;
