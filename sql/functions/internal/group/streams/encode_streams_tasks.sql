-- encode_streams_tasks: returns streams_member_tasks() in the format of decode_streams_tasks().
--
-- Tables:    streams_subtopologies (read), and as streams_member_tasks().
CREATE OR REPLACE FUNCTION pgcursus_internal.encode_streams_tasks(_group_id bigint, _member text, _role text)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN to_jsonb(ARRAY(SELECT jsonb_build_array(s.name, jsonb_agg(t.partition ORDER BY t.partition))
                          FROM streams_member_tasks(_group_id, _member, _role) t
                          JOIN streams_subtopologies s ON s.group_id = _group_id AND s.source_id = t.source_id
                         GROUP BY s.source_id, s.name
                         ORDER BY s.source_id));
END
$$;
