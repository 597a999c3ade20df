-- All configs of a topic in one column, with Kafka's names and meanings, and one field for each result of an append.

LOCK TABLE pgcursus_internal.topic_definitions, pgcursus_internal.topic_configs;

ALTER TABLE pgcursus_internal.topic_definitions ADD COLUMN configs jsonb NOT NULL DEFAULT '{}';
UPDATE pgcursus_internal.topic_definitions t
   SET configs = coalesce((SELECT jsonb_object_agg(c.key, c.value)
                             FROM pgcursus_internal.topic_configs c
                            WHERE c.topic_id = t.topic_id AND c.key <> 'pgcursus.min.insync.strict'), '{}')
     || jsonb_strip_nulls(jsonb_build_object(
          'cleanup.policy', t.cleanup_policy_as_set,
          'retention.ms', coalesce(t.retention_ms, nullif(t.retention_hours, 0)::numeric * 3600000)::text,
          'retention.bytes', CASE WHEN t.retention_bytes <> 0 OR t.retention_bytes_is_floor THEN t.retention_bytes::text END,
          'segment.ms', t.segment_ms::text,
          'segment.bytes', t.segment_bytes::text,
          'segment.jitter.ms', t.segment_jitter_ms::text,
          'min.compaction.lag.ms', t.min_compaction_lag_ms::text,
          'max.compaction.lag.ms', t.max_compaction_lag_ms::text,
          'min.cleanable.dirty.ratio', t.min_cleanable_dirty_ratio::text,
          'delete.retention.ms', t.delete_retention_ms::text,
          'min.insync.replicas', t.min_in_sync_replicas::text,
          'max.message.bytes', t.max_batch_bytes::text,
          'max.decompressed.message.bytes', t.max_record_bytes::text,
          'message.timestamp.type',
          CASE WHEN t.stamps_on_append THEN 'LogAppendTime' WHEN t.timestamp_type_is_set THEN 'CreateTime' END,
          'message.timestamp.after.max.ms', t.max_ahead_ms::text,
          'message.timestamp.before.max.ms', t.max_behind_ms::text,
          'pgcursus.storage.format', CASE WHEN t.is_packed THEN 'packed' END,
          'pgcursus.min.insync.strict', CASE WHEN t.min_in_sync_replicas > 1 AND NOT t.uses_configs THEN 'true' END));
DROP TABLE pgcursus_internal.topic_configs;

-- The view must not depend on the columns that are dropped, and views of the application may depend on it. It gets its
-- definition back from sql/views.
DO $$
BEGIN
  IF to_regclass('pgcursus.topics') IS NOT NULL THEN
    EXECUTE (SELECT 'CREATE OR REPLACE VIEW pgcursus.topics AS SELECT '
                    || string_agg(format('NULL::%s%s AS %I', format_type(a.atttypid, a.atttypmod),
                                         ' COLLATE ' || nullif(a.attcollation, 0)::regcollation, a.attname), ', ' ORDER BY a.attnum)
               FROM pg_attribute a
              WHERE a.attrelid = to_regclass('pgcursus.topics') AND a.attnum > 0);
  END IF;
END
$$;

ALTER TABLE pgcursus_internal.topic_definitions
  DROP COLUMN retention_hours, DROP COLUMN retention_bytes_is_floor, DROP COLUMN uses_configs,
  DROP COLUMN cleanup_policy_as_set, DROP COLUMN timestamp_type_is_set,
  DROP COLUMN retention_ms, DROP COLUMN retention_bytes, DROP COLUMN segment_ms, DROP COLUMN segment_bytes,
  DROP COLUMN segment_jitter_ms, DROP COLUMN min_compaction_lag_ms, DROP COLUMN max_compaction_lag_ms,
  DROP COLUMN min_cleanable_dirty_ratio, DROP COLUMN delete_retention_ms, DROP COLUMN min_in_sync_replicas,
  DROP COLUMN max_batch_bytes, DROP COLUMN max_record_bytes, DROP COLUMN stamps_on_append, DROP COLUMN max_ahead_ms,
  DROP COLUMN max_behind_ms;

-- The configs that SQL enforces, as typed values. NULL: the config is not set.
ALTER TABLE pgcursus_internal.topic_definitions
  ADD COLUMN retention_ms bigint
    GENERATED ALWAYS AS (CASE WHEN (configs ->> 'retention.ms')::numeric > 9223372036854775807 THEN 9223372036854775807
                              ELSE (configs ->> 'retention.ms')::numeric END) STORED,
  ADD COLUMN retention_bytes bigint GENERATED ALWAYS AS ((configs ->> 'retention.bytes')::bigint) STORED,
  ADD COLUMN segment_ms bigint GENERATED ALWAYS AS ((configs ->> 'segment.ms')::bigint) STORED,
  ADD COLUMN segment_bytes int GENERATED ALWAYS AS ((configs ->> 'segment.bytes')::int) STORED,
  ADD COLUMN segment_jitter_ms bigint GENERATED ALWAYS AS ((configs ->> 'segment.jitter.ms')::bigint) STORED,
  ADD COLUMN min_compaction_lag_ms bigint GENERATED ALWAYS AS ((configs ->> 'min.compaction.lag.ms')::bigint) STORED,
  ADD COLUMN max_compaction_lag_ms bigint GENERATED ALWAYS AS ((configs ->> 'max.compaction.lag.ms')::bigint) STORED,
  ADD COLUMN min_cleanable_dirty_ratio numeric
    GENERATED ALWAYS AS ((configs ->> 'min.cleanable.dirty.ratio')::numeric) STORED,
  ADD COLUMN delete_retention_ms bigint GENERATED ALWAYS AS ((configs ->> 'delete.retention.ms')::bigint) STORED,
  ADD COLUMN min_in_sync_replicas int GENERATED ALWAYS AS ((configs ->> 'min.insync.replicas')::int) STORED,
  ADD COLUMN has_strict_minimum boolean
    GENERATED ALWAYS AS ((configs ->> 'pgcursus.min.insync.strict')::boolean IS TRUE) STORED,
  ADD COLUMN max_batch_bytes int GENERATED ALWAYS AS ((configs ->> 'max.message.bytes')::int) STORED,
  ADD COLUMN stamps_on_append boolean
    GENERATED ALWAYS AS (configs @> '{"message.timestamp.type": "LogAppendTime"}') STORED;

COMMENT ON COLUMN pgcursus_internal.topic_definitions.configs IS
  'The configs that are set, as an object of strings; see topic_config_rules(). The later columns are generated from it.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.retention_ms IS 'retention.ms. -1: unlimited.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.retention_bytes IS 'retention.bytes. -1: unlimited.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.segment_ms IS 'segment.ms.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.segment_bytes IS 'segment.bytes.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.segment_jitter_ms IS 'segment.jitter.ms.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.min_compaction_lag_ms IS 'min.compaction.lag.ms.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.max_compaction_lag_ms IS 'max.compaction.lag.ms.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.min_cleanable_dirty_ratio IS 'min.cleanable.dirty.ratio.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.delete_retention_ms IS 'delete.retention.ms. NULL: one day.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.min_in_sync_replicas IS 'min.insync.replicas.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.has_strict_minimum IS
  'pgcursus.min.insync.strict: required_replicas() does not lower the minimum.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.max_batch_bytes IS 'max.message.bytes.';
COMMENT ON COLUMN pgcursus_internal.topic_definitions.stamps_on_append IS 'message.timestamp.type is LogAppendTime.';

-- The result of topic_definition(). Its fields have the meaning of the columns of the view topics.
CREATE TYPE pgcursus_internal.topic_description AS (
  topic text, log_id bigint, partition_count int, replication_factor int, idempotent boolean, event_sourcing boolean,
  aggregate_replay boolean, min_in_sync_replicas int, cleanup_policy text, retention_hours bigint, retention_bytes bigint,
  partitioner text, auth_policy text, read_acl text, write_acl text, revision bigint, lifecycle_epoch bigint);

ALTER TYPE pgcursus_internal.append_result ADD ATTRIBUTE log_epoch int, ADD ATTRIBUTE is_above_watermark boolean;
ALTER TYPE pgcursus_internal.append_events_result ADD ATTRIBUTE log_epoch int, ADD ATTRIBUTE is_above_watermark boolean;

-- Elsewhere in the schema, a stream is an event stream.
ALTER TABLE pgcursus_internal.stream_claims RENAME TO push_claims;
ALTER INDEX pgcursus_internal.stream_claims_pkey RENAME TO push_claims_pkey;
ALTER INDEX pgcursus_internal.stream_claims_claimed_at RENAME TO push_claims_claimed_at;
COMMENT ON TABLE pgcursus_internal.push_claims IS
  'The newest CRS2 STREAM request of each group and partition, for a short time; see claim_push().';
COMMENT ON COLUMN pgcursus_internal.push_claims.topic IS 'Topic name.';
COMMENT ON COLUMN pgcursus_internal.push_claims.partition IS 'Partition.';
COMMENT ON COLUMN pgcursus_internal.push_claims.group_name IS 'Group name.';
COMMENT ON COLUMN pgcursus_internal.push_claims.claim_id IS 'Greater for a later request.';
COMMENT ON COLUMN pgcursus_internal.push_claims.claimed_at IS 'When the request arrived.';

-- These are removed, or get other arguments or results.
DROP FUNCTION IF EXISTS
  pgcursus_internal.active_expiry, pgcursus_internal.add_partitions, pgcursus_internal.append_at,
  pgcursus_internal.append, pgcursus_internal.append_in_transaction, pgcursus_internal.claim_stream,
  pgcursus_internal.latest_stream_claim, pgcursus_internal.check_no_leftovers, pgcursus_internal.check_topic_definition,
  pgcursus_internal.create_topic_with_configs, pgcursus_internal.exceeds_size_limit,
  pgcursus_internal.fail_below_log_start, pgcursus_internal.init_topic_configs, pgcursus_internal.move_committed_offset,
  pgcursus_internal.parse_topic_configs, pgcursus_internal.prepare_append_at, pgcursus_internal.retention_rules,
  pgcursus_internal.save_topic, pgcursus_internal.save_topic_from_sql, pgcursus_internal.segment_time,
  pgcursus_internal.selects_packed_format, pgcursus_internal.set_topic_configs, pgcursus_internal.store_group_offsets,
  pgcursus_internal.store_topic_definition, pgcursus_internal.topic_acl_setting, pgcursus_internal.topic_choice_setting,
  pgcursus_internal.topic_config_rules, pgcursus_internal.topic_config_value, pgcursus_internal.topic_configs,
  pgcursus_internal.topic_definition, pgcursus_internal.truncate_topic, pgcursus_internal.update_topic,
  pgcursus_internal.upsert_topic;
