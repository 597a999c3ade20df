-- import_topic: creates a read-only topic for an import, or gives it the source's current partition count and configs.
-- It changes nothing after the cut-over.
--
-- Arguments: _topic; _source_cluster  the source's cluster ID; _partitions, _replication_factor  of the source;
--            _configs  the source's configs, as import_topic_configs() takes them;
--            _prefers_packed  a new topic is packed, unless it is compacted or a dead-letter topic.
-- Returns:   the configs that were dropped: an object of names and reasons.
-- Errors:    object_in_use if the topic exists and is not an import from that cluster, or has more partitions;
--            as fail_topic_change().
-- Tables:    topic_definitions, topic_imports, partition_imports (written), and as save_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.import_topic(
  _topic text, _source_cluster text, _partitions int, _replication_factor int, _configs jsonb,
  _prefers_packed boolean DEFAULT false)
RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _packs    CONSTANT boolean := (_prefers_packed OR _configs #>> '{pgcursus.storage.format,value}' = 'packed')
                                AND _configs #>> '{cleanup.policy,value}' = 'delete'
                                AND dead_letter_topic_name(_topic, '') IS NOT NULL;
  _found    topic_definitions;
  _import   topic_imports;
  _problem  text;
  _detail   text;
BEGIN
  PERFORM pg_advisory_xact_lock(partition_lock_key(0, 0));  -- as save_topic()
  IF NOT EXISTS (SELECT FROM topic_definitions t WHERE t.name = _topic) THEN
    PERFORM save_topic(
      _topic, 'create', jsonb_build_object('partitions', _partitions, 'replication_factor', _replication_factor),
      CASE WHEN _packs THEN jsonb '{"pgcursus.storage.format": "packed", "cleanup.policy": "delete"}' ELSE '{}' END);
    UPDATE topic_definitions t SET is_importing = true WHERE t.name = _topic RETURNING t.* INTO _found;
    INSERT INTO topic_imports (topic_id, source_cluster) VALUES (_found.topic_id, _source_cluster);
    PERFORM audit('begin_import', 'topic', _topic, jsonb_build_object('source_cluster', _source_cluster));
  END IF;
  SELECT t.* INTO _found FROM topic_definitions t WHERE t.name = _topic FOR NO KEY UPDATE;
  SELECT i.* INTO _import FROM topic_imports i WHERE i.topic_id = _found.topic_id;
  _problem := CASE
    WHEN _import.topic_id IS NULL THEN 'it already exists and was not created by an import'
    WHEN _import.source_cluster <> _source_cluster THEN
      format('it was imported from cluster %s, not %s', _import.source_cluster, _source_cluster)
    WHEN _found.is_importing AND _found.partition_count > _partitions THEN
      format('it has %s partitions, but the source has %s', _found.partition_count, _partitions)
  END;
  IF _problem IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'object_in_use', MESSAGE = format('cannot import topic "%s": %s', _topic, _problem),
      HINT = 'Delete the topic, or leave it out with --exclude-topics.';
  ELSIF NOT _found.is_importing THEN
    RETURN _import.dropped_configs;
  END IF;
  IF _found.partition_count < _partitions THEN
    PERFORM save_topic(_topic, 'alter', jsonb_build_object('partitions', _partitions));
  END IF;
  INSERT INTO partition_imports (topic_id, partition)
  SELECT _found.topic_id, generate_series(0, _partitions - 1)
      ON CONFLICT DO NOTHING;
  RETURN import_topic_configs(_topic, _import, _configs);
EXCEPTION WHEN SQLSTATE 'PC001' THEN
  GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
  PERFORM fail_topic_change('import', _topic, SQLERRM, _detail::jsonb);
  RETURN NULL;
END
$$;
