-- assign_replicas: stores the replicas of some of a topic's partitions (KIP-455). No records move.
--
-- Arguments: _topic; _assignments  an object of partition numbers with arrays of broker IDs, validated by the broker.
-- Errors:    PC001 topic_not_found {topic}.
-- Tables:    topic_definitions, partition_replicas (read, written).
--
-- The topic's replication factor follows once all partitions have the same number of replicas.
CREATE OR REPLACE FUNCTION pgcursus_internal.assign_replicas(_topic text, _assignments jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current pgcursus_internal.topic_definitions;
  _changed pgcursus_internal.topic_definitions;
BEGIN
  SELECT t.* INTO _current FROM topic_definitions t WHERE t.name = _topic FOR NO KEY UPDATE;
  IF NOT FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  END IF;
  INSERT INTO partition_replicas AS r (topic_id, partition, replicas)
  SELECT _current.topic_id, a.key::int, ARRAY(SELECT jsonb_array_elements_text(a.value)::int)
    FROM jsonb_each(_assignments) a
   WHERE a.key::int < _current.partition_count
      ON CONFLICT (topic_id, partition) DO UPDATE SET replicas = excluded.replicas WHERE r.replicas <> excluded.replicas;
  IF NOT FOUND THEN
    RETURN;
  END IF;

  UPDATE topic_definitions t
     SET revision = t.revision + 1,
         replication_factor = coalesce(
           (SELECT min(cardinality(r.replicas))
              FROM partition_replicas r
             WHERE r.topic_id = t.topic_id
            HAVING count(*) = t.partition_count AND count(DISTINCT cardinality(r.replicas)) = 1),
           t.replication_factor)
   WHERE t.topic_id = _current.topic_id
  RETURNING t.* INTO _changed;
  IF _changed.replication_factor < _current.replication_factor THEN
    PERFORM warn_of_unmet_minimum(_changed);
  END IF;
  PERFORM audit('assign_replicas', 'topic', _topic, jsonb_build_object(
    'partitions', (SELECT count(*) FROM jsonb_object_keys(_assignments)), 'replication_factor', _changed.replication_factor));
  PERFORM notify_brokers('control', 'topic ' || _topic);
END
$$;
