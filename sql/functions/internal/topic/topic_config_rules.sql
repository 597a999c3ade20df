-- topic_config_rules: the topic configs of Kafka 4, three of Kafka 3 that replication tools still copy, and pgcursus's own.
--
-- Returns:   one row per config:
--              effect   enforced; default_only: only the value in `choices` is accepted; storage_only: stored without effect;
--              type     boolean, string, int, long, double (a ratio) or list;
--              initial  Kafka's default. NULL: the config is described only if it is set;
--              minimum, maximum  the range of an integer; a NULL maximum is that of the type;
--              choices  the allowed values of a string or items of a list; NULL: any;
--              remark   the broker config that supplies the default (KIP-226), or the reason for default_only.
--
-- tools/generate-topic-configs makes the brokers' table from the rows, so each starts on a line of its own.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_config_rules()
RETURNS TABLE (effect text, name text, type text, initial text, minimum int, maximum int, choices text, remark text)
LANGUAGE sql IMMUTABLE
AS $$
  SELECT 'enforced', * FROM (VALUES
    ('cleanup.policy', 'list', 'delete', NULL, NULL, 'delete,compact', 'log.cleanup.policy'),
    ('retention.ms', 'long', '604800000', -1, NULL, NULL, 'log.retention.ms'),
    ('retention.bytes', 'long', '-1', -1, NULL, NULL, 'log.retention.bytes'),
    ('segment.ms', 'long', '604800000', 1, NULL, NULL, 'log.roll.ms'),
    ('segment.jitter.ms', 'long', '0', 0, NULL, NULL, NULL),
    -- The minimum is that of Kafka 3.
    ('segment.bytes', 'int', '1073741824', 14, NULL, NULL, 'log.segment.bytes'),
    ('min.compaction.lag.ms', 'long', '0', 0, NULL, NULL, 'log.cleaner.min.compaction.lag.ms'),
    ('max.compaction.lag.ms', 'long', '9223372036854775807', 1, NULL, NULL, 'log.cleaner.max.compaction.lag.ms'),
    ('min.cleanable.dirty.ratio', 'double', '0.5', NULL, NULL, NULL, 'log.cleaner.min.cleanable.ratio'),
    ('delete.retention.ms', 'long', '86400000', 0, NULL, NULL, 'log.cleaner.delete.retention.ms'),
    ('min.insync.replicas', 'int', '1', 1, NULL, NULL, 'min.insync.replicas'),
    ('max.message.bytes', 'int', '1048588', 0, NULL, NULL, 'message.max.bytes'),
    ('max.decompressed.message.bytes', 'int', '2147483639', 1, 2147483639, NULL, 'max.decompressed.message.bytes'),
    ('compression.type', 'string', 'producer', NULL, NULL, 'producer,uncompressed,gzip,snappy,lz4,zstd',
     'compression.type'),
    ('compression.gzip.level', 'int', '-1', -1, 9, NULL, 'compression.gzip.level'),
    ('compression.lz4.level', 'int', '9', 1, 17, NULL, 'compression.lz4.level'),
    ('compression.zstd.level', 'int', '3', -131072, 22, NULL, 'compression.zstd.level'),
    ('message.timestamp.type', 'string', 'CreateTime', NULL, NULL, 'CreateTime,LogAppendTime',
     'log.message.timestamp.type'),
    ('message.timestamp.after.max.ms', 'long', '3600000', 0, NULL, NULL, 'log.message.timestamp.after.max.ms'),
    ('message.timestamp.before.max.ms', 'long', '9223372036854775807', 0, NULL, NULL,
     'log.message.timestamp.before.max.ms'),
    -- Tiered storage (KIP-405, KIP-950, KIP-1241). As in Kafka, the others apply only with the first.
    ('remote.storage.enable', 'boolean', 'false', NULL, NULL, NULL, NULL),
    ('local.retention.ms', 'long', '-2', -2, NULL, NULL, 'log.local.retention.ms'),
    ('local.retention.bytes', 'long', '-2', -2, NULL, NULL, 'log.local.retention.bytes'),
    ('remote.copy.lag.ms', 'long', '0', -1, NULL, NULL, 'log.remote.copy.lag.ms'),
    ('remote.copy.lag.bytes', 'long', '-1', -1, NULL, NULL, 'log.remote.copy.lag.bytes'),
    ('remote.log.copy.disable', 'boolean', 'false', NULL, NULL, NULL, NULL),
    ('remote.log.delete.on.disable', 'boolean', 'false', NULL, NULL, NULL, NULL),
    ('pgcursus.declared.queues', 'list', NULL, NULL, NULL, NULL, NULL),
    ('pgcursus.storage.format', 'string', NULL, NULL, NULL, 'arrays,packed', NULL),
    ('pgcursus.min.insync.strict', 'boolean', NULL, NULL, NULL, NULL, NULL)
  ) c
  UNION ALL
  SELECT 'default_only', * FROM (VALUES
    ('errors.deadletterqueue.group.enable', 'boolean', 'false', 0, NULL::int, 'false',
     'share groups always write dead letters to TOPIC.dlq'),
    ('message.timestamp.difference.max.ms', 'long', NULL, 0, NULL, '9223372036854775807',
     'use message.timestamp.before.max.ms and message.timestamp.after.max.ms')
  ) c
  UNION ALL
  SELECT 'storage_only', * FROM (VALUES
    -- Every append is flushed before it is acknowledged, which satisfies any value.
    ('flush.messages', 'long', '9223372036854775807', 1, NULL::int, NULL, 'log.flush.interval.messages'),
    ('flush.ms', 'long', '9223372036854775807', 0, NULL, NULL, NULL),
    -- PostgreSQL decides how records are stored.
    ('segment.index.bytes', 'int', '10485760', 4, NULL, NULL, 'log.index.size.max.bytes'),
    ('index.interval.bytes', 'int', '4096', 0, NULL, NULL, 'log.index.interval.bytes'),
    ('file.delete.delay.ms', 'long', '60000', 0, NULL, NULL, 'log.segment.delete.delay.ms'),
    ('preallocate', 'boolean', 'false', NULL, NULL, NULL, 'log.preallocate'),
    ('message.format.version', 'string', NULL, NULL, NULL, NULL, NULL),
    ('message.downconversion.enable', 'boolean', NULL, NULL, NULL, NULL, NULL),
    -- PostgreSQL handles replication and failover.
    ('unclean.leader.election.enable', 'boolean', 'false', NULL, NULL, NULL, 'unclean.leader.election.enable'),
    ('leader.replication.throttled.replicas', 'list', '', NULL, NULL, NULL, NULL),
    ('follower.replication.throttled.replicas', 'list', '', NULL, NULL, NULL, NULL)
  ) c
$$;
