-- alter_queue_offsets: sets or deletes the start offsets of a queue without members.
--
-- Arguments: _topics, _partitions, _offsets  parallel arrays; a NULL partition removes the topic from the queue;
--            _may_create  whether to create the queue if there is no group of this name.
-- Returns:   the 1-based index of each failed element, with topic_not_found, partition_not_found or
--            offset_out_of_range.
-- Errors:    PC001 group_not_found {group}, group_in_use {group} while it has workers; serialization_failure: try
--            again.
-- Tables:    group_definitions, queue_positions, queue_deliveries (written), group_members, partition_states (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.alter_queue_offsets(
  _group text, _topics text[], _partitions int[], _offsets bigint[], _may_create boolean)
RETURNS TABLE (ordinal int, error_code text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _g       pgcursus_internal.group_definitions;
  _request pg_catalog.record;
BEGIN
  PERFORM FROM topic_definitions t WHERE t.name = ANY (_topics) ORDER BY t.name FOR SHARE;
  _g := lock_group(_group);
  IF _may_create AND _g.registered IS NOT TRUE THEN
    _g := ensure_queue(_group, '{}');
  END IF;
  IF _g.registered IS NOT TRUE OR _g.selector <> 'queue' THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  ELSIF is_group_occupied(_g) THEN
    PERFORM raise_error('group_in_use', jsonb_build_object('group', _group));
  END IF;
  PERFORM  -- as in reset_offset()
     FROM unnest(_topics, _partitions) AS a (topic, partition)
     JOIN topic_definitions t ON t.name = a.topic
     JOIN partition_states p ON p.log_id = t.log_id AND p.partition = a.partition
    ORDER BY p.log_id, p.partition
      FOR SHARE OF p;
  FOR _request IN
    SELECT a.ordinal, a.topic, a.partition, a.next_offset, t.log_id, t.partition_count, p.earliest_offset,
           a.next_offset < p.earliest_offset AND p.remote_start_offset IS NOT NULL AS is_offloaded,
           partition_end(t.log_id, a.partition) AS end_offset
      FROM unnest(_topics, _partitions, _offsets) WITH ORDINALITY AS a (topic, partition, next_offset, ordinal)
      LEFT JOIN topic_definitions t ON t.name = a.topic AND (a.partition IS NOT NULL OR t.name = ANY (_g.topics))
      LEFT JOIN partition_states p ON p.log_id = t.log_id AND p.partition = a.partition
     ORDER BY a.ordinal
  LOOP
    ordinal := _request.ordinal::int;
    error_code := CASE WHEN _request.log_id IS NULL THEN 'topic_not_found'
                    WHEN _request.partition IS NULL THEN NULL
                    WHEN _request.earliest_offset IS NULL THEN 'partition_not_found'
                    WHEN _request.next_offset NOT BETWEEN 0 AND _request.end_offset OR _request.is_offloaded
                    THEN 'offset_out_of_range' END;
    IF error_code IS NOT NULL THEN
      RETURN NEXT;
    ELSIF _request.partition IS NOT NULL THEN
      PERFORM reset_queue_partition(_g.group_id, _request.log_id, _request.partition, _request.next_offset);
      PERFORM ensure_queue(_group, ARRAY[_request.topic]);
    ELSE
      PERFORM reset_queue_partition(_g.group_id, _request.log_id, n, NULL) FROM generate_series(0, _request.partition_count - 1) n;
      UPDATE group_definitions g
         SET topics = array_remove(g.topics, _request.topic),
             partition_counts = g.partition_counts[:array_position(g.topics, _request.topic) - 1]
                                || g.partition_counts[array_position(g.topics, _request.topic) + 1:]
       WHERE g.name = _group AND _request.topic = ANY (g.topics);  -- the request may repeat a topic
    END IF;
    PERFORM audit(CASE WHEN _request.partition IS NULL THEN 'delete_offsets' ELSE 'reset_offset' END, 'group', _group,
                  jsonb_strip_nulls(jsonb_build_object('topic', _request.topic, 'partition', _request.partition,
                                                       'next_offset', _request.next_offset)))
      WHERE error_code IS NULL;
  END LOOP;
END
$$;
