-- topics: all topics, with their configuration and size.
--
-- records_upper_bound includes transaction markers and offsets removed by compaction; it costs one index lookup per
-- partition, and bytes two.
--
-- Columns:
--   topic                 topic name
--   partitions            number of partitions
--   replication_factor    as requested; the actual number of copies depends on PostgreSQL's standbys
--   idempotent            whether producers must send sequence numbers
--   event_sourcing        whether the topic holds event streams
--   aggregate_replay      whether events carry the data needed to verify that a stream is complete
--   min_in_sync_replicas  in-sync replicas required by acks=all; NULL: the broker default
--   cleanup_policy        delete (by age and size), compact (by key), both, or none
--   retention_hours       retention_ms, rounded up to hours; 0 if that is not positive
--   retention_bytes       retention.bytes, the size to which a partition is reduced; -1: unlimited; 0 if it is not set
--   partitioner           hash_key or murmur2 (by key), or round_robin
--   auth_policy           open, deny_write, deny_read, or acl (read_acl and write_acl apply)
--   read_acl              allowed readers: principals, role:NAME for a database role, or *
--   write_acl             allowed writers, in the same format
--   revision              incremented by each change to the definition
--   lifecycle_epoch       incremented when the topic is truncated
--   created_at            time of creation
--   log_id                internal ID of the topic's log; changes when the topic is truncated
--   records_upper_bound   upper bound on the number of records
--   bytes                 total size of the records in PostgreSQL, before it compresses them; packed records count with their compressed size
--   retention_ms          retention.ms; -1: unlimited; NULL: the broker default
--   max_batch_bytes       max.message.bytes; NULL: the broker setting message_max_bytes applies
--   storage_format        pgcursus.storage.format: arrays or packed
--   tiered                remote.storage.enable
--   remote_bytes          size of the topic's files in remote storage
--   instance_id           tells the topic from any other that has had its name; unchanged by truncation
CREATE OR REPLACE VIEW pgcursus.topics WITH (security_barrier) AS
SELECT t.name AS topic,
       t.partition_count AS partitions,
       t.replication_factor,
       t.idempotent,
       t.event_sourcing,
       t.aggregate_replay,
       t.min_in_sync_replicas,
       t.cleanup_policy,
       ceil(greatest((t.configs ->> 'retention.ms')::numeric, 0) / 3600000)::bigint AS retention_hours,
       coalesce(t.retention_bytes, 0) AS retention_bytes,
       t.partitioner,
       t.auth_policy,
       t.read_acl,
       t.write_acl,
       t.revision,
       t.lifecycle_epoch,
       t.created_at,
       t.log_id,
       (SELECT sum(p.end_offset - p.log_start_offset)::bigint
          FROM pgcursus_internal.current_log_ends p
         WHERE p.log_id = t.log_id) AS records_upper_bound,
       (SELECT sum(p.local_bytes)::bigint FROM pgcursus_internal.current_log_ends p WHERE p.log_id = t.log_id) AS bytes,
       t.retention_ms,
       t.max_batch_bytes,
       CASE WHEN t.is_packed THEN 'packed' ELSE 'arrays' END AS storage_format,
       t.is_tiered AS tiered,
       (SELECT sum(p.remote_bytes)::bigint FROM pgcursus_internal.partition_states p WHERE p.log_id = t.log_id) AS remote_bytes,
       t.instance_id::text
  FROM pgcursus_internal.topic_definitions t
 WHERE pgcursus_internal.is_authorized(current_user, 'inspect_topic', 'topic', t.name)
   AND EXISTS (SELECT FROM pgcursus_internal.batch_storage_guard);
