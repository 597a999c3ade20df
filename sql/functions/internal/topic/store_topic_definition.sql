-- store_topic_definition: inserts or updates a validated topic definition.
--
-- Arguments: _wanted  the definition. The IDs and counters of a new topic are assigned here;
--            _is_new  true: insert it; false: update the existing row.
-- Returns:   the definition as stored: a new topic has its log, an existing one the next revision.
-- Errors:    serialization_failure if another session created the topic after the caller's snapshot; as
--            check_outboxes_work() and charge_principal().
-- Tables:    topic_definitions, retention_schedule (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_topic_definition(
  _wanted pgcursus_internal.topic_definitions, _is_new boolean)
RETURNS pgcursus_internal.topic_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _stored   topic_definitions;
  _outboxes oid[];
BEGIN
  IF NOT _is_new THEN
    _outboxes := working_outboxes();
    PERFORM schedule_retention(t.log_id, p)
       FROM topic_definitions t, generate_series(0, t.partition_count - 1) p
      WHERE t.topic_id = _wanted.topic_id
        AND (t.cleanup_policy, t.retention_hours, t.retention_ms, t.retention_bytes, t.retention_bytes_is_floor,
             t.segment_ms, t.segment_jitter_ms, t.max_compaction_lag_ms) IS DISTINCT FROM
            (_wanted.cleanup_policy, _wanted.retention_hours, _wanted.retention_ms, _wanted.retention_bytes,
             _wanted.retention_bytes_is_floor, _wanted.segment_ms, _wanted.segment_jitter_ms, _wanted.max_compaction_lag_ms);
    UPDATE topic_definitions t
       SET (partition_count, min_in_sync_replicas, cleanup_policy, retention_hours,
            retention_ms, retention_bytes, max_batch_bytes, stamps_on_append, max_ahead_ms, delete_retention_ms,
            retention_bytes_is_floor, max_behind_ms, max_record_bytes, segment_ms, segment_bytes, segment_jitter_ms,
            min_compaction_lag_ms, max_compaction_lag_ms, min_cleanable_dirty_ratio,
            cleanup_policy_as_set, timestamp_type_is_set, partitioner, auth_policy, read_acl, write_acl, revision) =
           (_wanted.partition_count, _wanted.min_in_sync_replicas, _wanted.cleanup_policy,
            _wanted.retention_hours, _wanted.retention_ms, _wanted.retention_bytes, _wanted.max_batch_bytes,
            _wanted.stamps_on_append, _wanted.max_ahead_ms, _wanted.delete_retention_ms,
            _wanted.retention_bytes_is_floor, _wanted.max_behind_ms, _wanted.max_record_bytes, _wanted.segment_ms,
            _wanted.segment_bytes, _wanted.segment_jitter_ms, _wanted.min_compaction_lag_ms,
            _wanted.max_compaction_lag_ms, _wanted.min_cleanable_dirty_ratio,
            _wanted.cleanup_policy_as_set, _wanted.timestamp_type_is_set,
            _wanted.partitioner, _wanted.auth_policy, _wanted.read_acl, _wanted.write_acl, t.revision + 1)
     WHERE t.topic_id = _wanted.topic_id
    RETURNING t.* INTO STRICT _stored;
    PERFORM check_outboxes_work(_outboxes);
    RETURN _stored;
  END IF;

  INSERT INTO topic_definitions AS t (
    name, log_id, partition_count, replication_factor, idempotent, event_sourcing,
    aggregate_replay, min_in_sync_replicas, cleanup_policy, retention_hours, retention_ms, retention_bytes,
    partitioner, auth_policy, read_acl, write_acl, cleanup_policy_as_set, created_by)
  VALUES (
    _wanted.name, nextval('log_ids'), _wanted.partition_count, _wanted.replication_factor,
    _wanted.idempotent, _wanted.event_sourcing, _wanted.aggregate_replay,
    _wanted.min_in_sync_replicas, _wanted.cleanup_policy, _wanted.retention_hours, _wanted.retention_ms,
    _wanted.retention_bytes, _wanted.partitioner, _wanted.auth_policy, _wanted.read_acl,
    _wanted.write_acl, _wanted.cleanup_policy_as_set, charge_principal('max_topics', format('topic "%s"', _wanted.name)))
  RETURNING t.* INTO STRICT _stored;
  RETURN _stored;
EXCEPTION WHEN unique_violation THEN
  RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
    MESSAGE = format('topic "%s" was created by a concurrent transaction', _wanted.name);
END
$$;
