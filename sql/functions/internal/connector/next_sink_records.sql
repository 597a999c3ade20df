-- next_sink_records: consumes the next batch of a sink connector, from the topic that has waited longest.
--
-- Returns:   committed records of one partition, in offset order; NULL if there are none.
-- Errors:    as consume().
-- Tables:    as add_group_topics() and consume().
--
-- The group is a classic one, which keeps the offsets of its other topics when one is deleted.
CREATE OR REPLACE FUNCTION pgcursus_internal.next_sink_records(_group text, _topics text[], _max_records int)
RETURNS pgcursus.log_record[]
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _topic   text;
  _records log_record[];
BEGIN
  PERFORM worker_topic(caller_with_roles(ARRAY[sql_role()]), _group, t) FROM unnest(_topics) t;
  IF NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = _group AND g.registered AND g.topics @> _topics) THEN
    PERFORM fail_commit(_group, f) FROM check_standalone_commit(_group, _topics[1]) f WHERE f.code IN ('group_in_use', 'group_differs');
    PERFORM add_group_topics(_group, _topics);
    RETURN NULL;
  END IF;
  FOR _topic IN SELECT DISTINCT p.topic FROM sink_positions(_group, _topics) p WHERE p.committed IS NULL LOOP
    PERFORM FROM consume(_group, _topic, 0);  -- commits the first offsets, or reports that they were lost
  END LOOP;
  FOR _topic IN SELECT p.topic FROM sink_positions(_group, _topics) p GROUP BY p.topic ORDER BY max(p.committed_at) LOOP
    SELECT array_agg(r ORDER BY r."offset") INTO _records FROM consume(_group, _topic, _max_records) r;
    EXIT WHEN _records IS NOT NULL;
  END LOOP;
  RETURN _records;
END
$$;
