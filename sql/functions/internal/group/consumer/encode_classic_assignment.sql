-- encode_classic_assignment: returns a member's current assignment as a ConsumerProtocolAssignment of version 0.
--
-- Tables:    group_assignments, assignable_topics (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.encode_classic_assignment(_group_id bigint, _member text)
RETURNS bytea
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT int2send(0::int2) || int4send(count(*)::int) || coalesce(string_agg(e.topic, ''::bytea), '') || int4send(-1)
    FROM (SELECT int2send(octet_length(convert_to(t.name, 'UTF8'))::int2) || convert_to(t.name, 'UTF8')
                 || int4send(count(*)::int) || string_agg(int4send(a.partition), ''::bytea ORDER BY a.partition) AS topic
            FROM group_assignments a
            JOIN assignable_topics t ON t.log_id = a.source_id
           WHERE a.group_id = _group_id AND a.owner = _member AND NOT a.is_revoking
           GROUP BY t.name
           ORDER BY t.name) e
$$;
