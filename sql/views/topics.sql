-- topics: every topic with its definition, policy and size.
--
-- records_bound is the span of offsets, so it counts markers and what compaction removed: an upper
-- bound that costs an index probe a partition. bytes is what retention has counted, and what came since.
--
-- Columns:
--   topic                 its name
--   partitions            how many it has
--   replication_factor    as it was asked for; PostgreSQL's standbys decide how many copies there are
--   idempotent            whether its producers must number their records
--   event_sourcing        whether it has event streams
--   aggregate_replay      whether its events carry what proves a stream to be complete
--   min_in_sync_replicas  how many standbys acks=all needs; NULL: as the brokers are configured
--   cleanup_policy        delete (by age and size), compact (by key), or both
--   retention_hours       how long records are kept, unless retention_ms says it; 0: as the brokers are configured
--   retention_bytes       how much a partition may hold; 0: as the brokers are configured, unless the topic config
--                         retention.bytes is 0; -1: any size
--   partitioner           hash_key, murmur2: equal keys share a partition; round_robin: any
--   auth_policy           open, deny_write, deny_read, or acl: by the two lists
--   read_acl              who may read it: principals, role:NAME for a role of the database, or *
--   write_acl             who may write to it, alike
--   revision              rises with each change of the definition
--   lifecycle_epoch       rises when the topic is emptied
--   created_at            when it was created
--   log_id                under which its records are stored; another one after TRUNCATE
--   records_bound         how many records it holds at most
--   bytes                 of their payloads and keys
--   retention_ms          how long records are kept, in milliseconds; -1: for ever; NULL: see retention_hours
--   max_batch_bytes       what one request may bring for a partition over protocols that ask; NULL: no limit of its own
CREATE OR REPLACE VIEW pgcursus.topics AS
SELECT t.name AS topic,
       t.partition_count AS partitions,
       t.replication_factor,
       t.idempotent,
       t.event_sourcing,
       t.aggregate_replay,
       t.min_in_sync_replicas,
       t.cleanup_policy,
       t.retention_hours,
       t.retention_bytes,
       t.partitioner,
       t.auth_policy,
       t.read_acl,
       t.write_acl,
       t.revision,
       t.lifecycle_epoch,
       t.created_at,
       t.log_id,
       (SELECT sum(p.end_offset - p.earliest_offset)::bigint
          FROM pgcursus.partitions p
         WHERE p.topic = t.name) AS records_bound,
       (SELECT sum(coalesce(u.closed_bytes + u.active_bytes, 0) + coalesce(
                 (SELECT sum(b.byte_count)
                    FROM pgcursus.record_batches b
                   WHERE b.log_id = p.log_id AND b.partition = p.partition
                     AND b.base_offset >= coalesce(u.measured_offset, p.earliest_offset)), 0))::bigint
          FROM pgcursus.partition_states p
          LEFT JOIN pgcursus.log_upkeep u USING (log_id, partition)
         WHERE p.log_id = t.log_id) AS bytes,
       t.retention_ms,
       t.max_batch_bytes
  FROM pgcursus.topic_definitions t
 WHERE EXISTS (SELECT FROM pgcursus.batch_slice_guard);
