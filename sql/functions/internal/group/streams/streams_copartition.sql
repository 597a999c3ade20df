-- streams_copartition: gives the repartition topics of each co-partition group the same number of partitions.
--
-- Arguments: counts  the result of streams_repartition_counts().
-- Returns:   counts  the adjusted counts;
--            mismatch  NULL, or a message about a group whose source topics and fixed repartition topics differ.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_copartition(_subtopologies jsonb, INOUT counts jsonb, OUT mismatch text)
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _flexible CONSTANT jsonb := (SELECT coalesce(jsonb_object_agg(i.name, true), '{}')
                                 FROM streams_internal_topics(_subtopologies) i
                                WHERE (i.definition -> 'partitions')::int = 0);
  _topics   jsonb;
  _count    int;
BEGIN
  FOR _topics IN SELECT jsonb_path_query(_subtopologies, 'strict $[*].copartitioned[*]') LOOP
    SELECT coalesce(max(t.count) FILTER (WHERE t.is_fixed), max(t.count)),
           CASE WHEN count(DISTINCT t.count) FILTER (WHERE t.is_fixed) > 1
                THEN 'co-partitioned topics have different numbers of partitions: '
                     || string_agg(format('%s has %s', t.name, t.count), ', ' ORDER BY t.name COLLATE "C") FILTER (WHERE t.is_fixed) END
      INTO _count, mismatch
      FROM (SELECT DISTINCT n.name, (counts -> n.name)::int, NOT _flexible ? n.name
              FROM jsonb_array_elements_text(_topics) AS n (name)) AS t (name, count, is_fixed);
    EXIT WHEN mismatch IS NOT NULL;
    SELECT counts || coalesce(jsonb_object_agg(n.name, _count), '{}') INTO counts
      FROM jsonb_array_elements_text(_topics) AS n (name);
  END LOOP;
END
$$;
