-- every_member: the view members, including the rows that the role may not see.
CREATE OR REPLACE VIEW pgcursus_internal.every_member AS
SELECT g.name AS "group", m.*
  FROM pgcursus_internal.group_definitions g
 CROSS JOIN LATERAL pgcursus_internal.visible_members((SELECT pgcursus_internal.caller_ticket()), g.name) m
 WHERE g.registered;
