-- The topology of a streams group (KIP-1071): validating it, and deriving its partition counts and tasks.
--
-- Problem
--   A topology names source topics and internal topics. The number of tasks, and the partition counts of the internal
--   topics, follow from the source topics, which may be missing or may gain partitions later.
--
-- Design
--   register_streams_group() validates the first member's topology with streams_topology_error(), and stores it in
--   streams_subtopologies. refresh_streams_group() runs in each heartbeat, and calls resolve_streams_topology() when
--   topic_metadata_hash() has changed. That function propagates the partition counts to the repartition topics
--   (streams_repartition_counts()), aligns co-partitioned topics (streams_copartition()), and compares the result with
--   the existing topics. The broker creates the missing internal topics.
--
-- Invariants
--   * The topology of a streams group does not change. register_streams_group() rejects a member with a later topology
--     epoch, or with another topology in the same epoch.
--   * While streams_groups.status is set, every subtopology has a task_count of 0 (refresh_streams_group()).
--   * A group has at most 20,000 tasks (resolve_streams_topology()), which bounds the work of the assignor.

-- register_streams_group: checks the topology of a joining member. For the first one, it registers or converts the group.
--
-- Arguments: _current  the locked row; NULL if the name was never registered;
--            _topology  {epoch, subtopologies}; see streams_subtopologies.definition.
-- Returns:   status  NULL, or wrong_type, invalid_topology or invalid_request, in which case nothing has changed;
--            reason  the error message; registered  the group's row.
-- Errors:    as register_typed_group().
-- Tables:    group_definitions, streams_groups, streams_subtopologies (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.register_streams_group(
  _current pgcursus_internal.group_definitions, _group text, _topology jsonb,
  OUT status text, OUT reason text, OUT registered pgcursus_internal.group_definitions)
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _epoch         CONSTANT int := (_topology -> 'epoch')::int;
  _known_epoch   int;
  _subtopologies jsonb;
BEGIN
  -- Kafka Streams numbers its subtopologies, and this order sorts numbers correctly.
  SELECT coalesce(jsonb_agg(s.definition ORDER BY length(s.definition ->> 'id'), s.definition ->> 'id' COLLATE "C"), '[]')
    INTO _subtopologies
    FROM jsonb_array_elements(_topology -> 'subtopologies') AS s (definition);
  IF _current.registered AND _current.group_type = 'streams' THEN
    registered := _current;
    SELECT s.topology_epoch INTO _known_epoch FROM streams_groups s WHERE s.group_id = _current.group_id;
    IF _epoch > _known_epoch OR (_epoch = _known_epoch AND _subtopologies <> streams_topology(_current.group_id)) THEN
      status := 'invalid_request';
      reason := format('streams group "%s" has a different topology, and topology updates are not supported: '
                       'delete the group or use another application ID', _group);
    END IF;
    RETURN;
  END IF;

  reason := streams_topology_error(_subtopologies);
  IF reason IS NOT NULL THEN
    status := 'invalid_topology';
    RETURN;
  END IF;
  registered := register_typed_group(_current, _group, 'streams');
  IF registered.name IS NULL THEN
    status := 'wrong_type';
    RETURN;
  END IF;
  DELETE FROM streams_groups s WHERE s.group_id = registered.group_id;  -- from before an earlier conversion
  INSERT INTO streams_groups (group_id, topology_epoch) VALUES (registered.group_id, _epoch);
  INSERT INTO streams_subtopologies (group_id, source_id, name, input_topics, is_stateful, definition)
  SELECT registered.group_id, s.number, s.definition ->> 'id', streams_input_topics(s.definition),
         s.definition -> 'changelogs' <> '[]', s.definition
    FROM jsonb_array_elements(_subtopologies) WITH ORDINALITY AS s (definition, number);
  UPDATE group_definitions g
     SET protocol = 'sticky',
         subscribed_topics = ARRAY(SELECT unnest(s.input_topics) FROM streams_subtopologies s WHERE s.group_id = g.group_id
                                   UNION
                                   SELECT i.name FROM streams_internal_topics(_subtopologies) i)
   WHERE g.name = _group
  RETURNING g.* INTO registered;
END
$$;

-- streams_topology: returns the subtopologies of a group, as its first member sent them.
--
-- Tables:    streams_subtopologies (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_topology(_group_id bigint)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
  SELECT coalesce(jsonb_agg(s.definition ORDER BY s.source_id), '[]') FROM streams_subtopologies s WHERE s.group_id = _group_id
$$;

-- refresh_streams_group: applies changes of topics and group configs to a locked streams group.
--
-- Returns:   whether anything has changed, in which case the caller bumps the group epoch.
-- Tables:    group_definitions, streams_groups, streams_subtopologies (written), topic_definitions, group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.refresh_streams_group(_g pgcursus_internal.group_definitions)
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _hash     CONSTANT bigint := topic_metadata_hash(_g.subscribed_topics);
  _replicas CONSTANT int := group_config(_g.name, 'streams.num.standby.replicas')::int;
  _tags     CONSTANT text[] := array_remove(
    regexp_split_to_array(group_config(_g.name, 'streams.rack.aware.assignment.tags'), ' *, *'), '');
  _resolved record;
BEGIN
  UPDATE streams_groups s SET (standby_replicas, rack_tags) = (_replicas, _tags)
   WHERE s.group_id = _g.group_id AND (s.standby_replicas, s.rack_tags) <> (_replicas, _tags);
  IF _hash = _g.metadata_hash THEN
    RETURN FOUND;
  END IF;

  SELECT r.* INTO _resolved FROM resolve_streams_topology(streams_topology(_g.group_id)) r;
  UPDATE streams_groups s
     SET (status, status_detail, partition_counts) = (_resolved.status, left(_resolved.detail, 2000), _resolved.counts)
   WHERE s.group_id = _g.group_id;
  UPDATE streams_subtopologies s
     SET task_count = CASE WHEN _resolved.status IS NULL THEN streams_task_count(s.definition, _resolved.counts) ELSE 0 END
   WHERE s.group_id = _g.group_id;
  UPDATE group_definitions g SET metadata_hash = _hash WHERE g.name = _g.name;
  PERFORM classic_group_add_subscription(
    _g, ARRAY(SELECT unnest(s.input_topics) FROM streams_subtopologies s WHERE s.group_id = _g.group_id), 'streams');
  RETURN true;
END
$$;

-- streams_internal_topics: returns the repartition and changelog topics of a topology, each once.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_internal_topics(_subtopologies jsonb)
RETURNS TABLE (name text, definition jsonb)
LANGUAGE sql IMMUTABLE
AS $$
  SELECT DISTINCT ON (1) t.definition ->> 'name', t.definition
    FROM jsonb_array_elements(_subtopologies) AS s (definition),
         jsonb_array_elements((s.definition -> 'repartitions') || (s.definition -> 'changelogs')) AS t (definition)
   ORDER BY 1, 2
$$;

-- streams_topology_error (private): checks the structure of a topology.
--
-- Returns:   NULL, or an error message.
-- Tables:    as streams_repartition_counts().
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_topology_error(_subtopologies jsonb)
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _counts CONSTANT jsonb := streams_repartition_counts(_subtopologies);
BEGIN
  RETURN coalesce(
    (SELECT format('duplicate subtopology ID "%s"', s.definition ->> 'id')
       FROM jsonb_array_elements(_subtopologies) AS s (definition)
      GROUP BY s.definition ->> 'id' HAVING count(*) > 1
      LIMIT 1),
    (SELECT format('subtopology "%s" has no source topics', s.definition ->> 'id')
       FROM jsonb_array_elements(_subtopologies) AS s (definition)
      WHERE streams_input_topics(s.definition) = '{}'
      LIMIT 1),
    (SELECT format('cannot determine the number of partitions of repartition topic "%s": no source topic leads to it', i.topic)
       FROM jsonb_array_elements(_subtopologies) AS s (definition), unnest(streams_input_topics(s.definition)) AS i (topic)
      WHERE NOT _counts ? i.topic
      LIMIT 1));
END
$$;

-- streams_repartition_counts (private): derives the partition counts of a topology's source and repartition topics.
--
-- Returns:   an object from topic names to partition counts. A missing source topic counts as one partition. A
--            repartition topic is absent if no path leads to it from a topic with a known count.
-- Tables:    topic_definitions (read).
--
-- Unless the topology fixes its count, a repartition topic gets one partition per task of the subtopology that writes it.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_repartition_counts(_subtopologies jsonb)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  -- The input topics of each subtopology as an array literal; NULL once its sinks have counts.
  _inputs text[] := ARRAY(SELECT streams_input_topics(s.definition)::text
                            FROM jsonb_array_elements(_subtopologies) AS s (definition));
  _counts jsonb;
  _before jsonb;
BEGIN
  SELECT coalesce(jsonb_object_agg(known.name, known.count), '{}') INTO _counts
    FROM (SELECT n.name, coalesce(t.partition_count, 1)
            FROM jsonb_array_elements(_subtopologies) AS s (definition)
           CROSS JOIN jsonb_array_elements_text(s.definition -> 'sources') AS n (name)
            LEFT JOIN LATERAL (SELECT d.* FROM topic_definitions d WHERE d.name = n.name OFFSET 0) t ON true  -- not a scan
           UNION ALL
          SELECT i.name, (i.definition -> 'partitions')::int
            FROM streams_internal_topics(_subtopologies) i
           WHERE (i.definition -> 'partitions')::int > 0) AS known (name, count);
  WHILE _counts IS DISTINCT FROM _before LOOP
    _before := _counts;
    FOR _index IN 1 .. cardinality(_inputs) LOOP
      CONTINUE WHEN (_counts ?| _inputs[_index]::text[]) IS NOT TRUE;  -- a long chain needs many passes
      _inputs[_index] := NULL;
      SELECT coalesce(jsonb_object_agg(n.name, tasks.count) || _counts, _counts) INTO _counts
        FROM streams_task_count(_subtopologies -> (_index - 1), _counts) AS tasks (count),
             jsonb_array_elements_text(_subtopologies -> (_index - 1) -> 'sinks') AS n (name)
       WHERE tasks.count IS NOT NULL;
    END LOOP;
  END LOOP;
  RETURN _counts;
END
$$;

-- streams_input_topics (private): returns the source topics and repartition source topics of a subtopology.
--
-- Arguments: _subtopology  as streams_subtopologies.definition.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_input_topics(_subtopology jsonb)
RETURNS text[]
LANGUAGE sql IMMUTABLE
AS $$
  SELECT ARRAY(SELECT jsonb_array_elements_text(_subtopology -> 'sources')
               UNION
               SELECT jsonb_array_elements(_subtopology -> 'repartitions') ->> 'name')
$$;

-- streams_task_count (private): returns the greatest partition count of a subtopology's input topics; NULL if none is known.
--
-- Arguments: _counts  an object from topic names to partition counts.
CREATE OR REPLACE FUNCTION pgcursus_internal.streams_task_count(_subtopology jsonb, _counts jsonb)
RETURNS int
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN (SELECT max((_counts -> i.topic)::int) FROM unnest(streams_input_topics(_subtopology)) AS i (topic));
END
$$;

-- resolve_streams_topology (private): compares a valid topology with the topics that exist.
--
-- Returns:   status, detail  see streams_groups;
--            counts  an object with the number of partitions that each topic has or needs.
-- Tables:    topic_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.resolve_streams_topology(_subtopologies jsonb, OUT status text, OUT detail text, OUT counts jsonb)
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _max_tasks CONSTANT int := 20000;  -- bounds the work of the assignor
  _tasks     bigint;
BEGIN
  SELECT 'source topics are missing: ' || string_agg(DISTINCT n.name, ', ') INTO detail
    FROM jsonb_array_elements(_subtopologies) AS s (definition), jsonb_array_elements_text(s.definition -> 'sources') AS n (name)
   WHERE NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = n.name OFFSET 0);  -- one lookup for each, not a scan
  IF detail IS NOT NULL THEN
    status := 'missing_source_topics';
    RETURN;
  END IF;

  SELECT c.counts, c.mismatch INTO counts, detail
    FROM streams_copartition(_subtopologies, streams_repartition_counts(_subtopologies)) c;
  SELECT counts || coalesce(jsonb_object_agg(c.name, c.count), '{}') INTO counts
    FROM (SELECT t.definition ->> 'name', max(tasks.count)
            FROM jsonb_array_elements(_subtopologies) AS s (definition),
                 streams_task_count(s.definition, counts) AS tasks (count),
                 jsonb_array_elements(s.definition -> 'changelogs') AS t (definition)
           GROUP BY 1) AS c (name, count);
  SELECT sum(streams_task_count(s.definition, counts)) INTO _tasks FROM jsonb_array_elements(_subtopologies) AS s (definition);
  detail := coalesce(
    detail,
    (SELECT format('internal topic "%s" has %s partitions, but the topology needs %s', t.name, t.partition_count, counts -> t.name)
       FROM streams_internal_topics(_subtopologies) i, LATERAL (SELECT d.* FROM topic_definitions d WHERE d.name = i.name OFFSET 0) t
      WHERE t.partition_count <> (counts -> t.name)::int
      ORDER BY t.name
      LIMIT 1),
    CASE WHEN _tasks > _max_tasks THEN format('the topology has %s tasks, but at most %s are supported', _tasks, _max_tasks) END);
  IF detail IS NOT NULL THEN
    status := 'incorrectly_partitioned_topics';
    RETURN;
  END IF;

  SELECT 'internal topics are missing: ' || string_agg(i.name, ', ' ORDER BY i.name COLLATE "C") INTO detail
    FROM streams_internal_topics(_subtopologies) i
   WHERE NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = i.name OFFSET 0);
  status := CASE WHEN detail IS NOT NULL THEN 'missing_internal_topics' END;
END
$$;

-- streams_copartition (private): gives the repartition topics of each co-partition group the same number of partitions.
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
