-- topic_config_rules: Kafka's topic configs and their valid values.
--
-- Returns:   one row per config:
--              type         boolean, string, int, long, ratio or list;
--              minimum, maximum  the range of an integer; a NULL maximum is that of the type;
--              choices      the allowed values of a string or items of a list; NULL: any;
--              column_name  its field for set_topic_configs(); NULL: it is stored in topic_configs;
--              only_value, hint  the only supported value, and the reason.
--
-- Brokers validate requests with the same table in broker/topic/topic_configs.c.
-- tests/e2e/sql/test_topic_migrations.py compares the two.
CREATE OR REPLACE FUNCTION pgcursus_internal.topic_config_rules()
RETURNS TABLE (
  name text, type text, minimum bigint, maximum bigint, choices text[], column_name text, only_value text, hint text)
LANGUAGE sql IMMUTABLE
AS $$
  SELECT c.name, c.type, c.minimum, NULL::bigint, c.choices::text[], c.column_name, NULL, NULL
    FROM (VALUES
      ('cleanup.policy',                  'list',   NULL, '{delete,compact}', 'cleanup_policy'),
      ('retention.ms',                    'long',   -1,   NULL, 'retention_ms'),
      ('retention.bytes',                 'long',   -1,   NULL, 'retention_bytes'),
      ('segment.ms',                      'long',   1,    NULL, 'segment_ms'),
      ('segment.jitter.ms',               'long',   0,    NULL, 'segment_jitter_ms'),
      ('segment.bytes',                   'int',    14,   NULL, 'segment_bytes'),
      ('min.compaction.lag.ms',           'long',   0,    NULL, 'min_compaction_lag_ms'),
      ('max.compaction.lag.ms',           'long',   1,    NULL, 'max_compaction_lag_ms'),
      ('min.cleanable.dirty.ratio',       'ratio',  NULL, NULL, 'min_cleanable_dirty_ratio'),
      ('delete.retention.ms',             'long',   0,    NULL, 'delete_retention_ms'),
      ('min.insync.replicas',             'int',    1,    NULL, 'min_in_sync_replicas'),
      ('max.message.bytes',               'int',    0,    NULL, 'max_batch_bytes'),
      ('message.timestamp.type',          'string', NULL, '{CreateTime,LogAppendTime}', 'stamps_on_append'),
      ('message.timestamp.after.max.ms',  'long',   0,    NULL, 'max_ahead_ms'),
      ('message.timestamp.before.max.ms', 'long',   0,    NULL, 'max_behind_ms')
    ) AS c (name, type, minimum, choices, column_name)
  UNION ALL
  SELECT 'max.decompressed.message.bytes', 'int', 1, 2147483639, NULL, 'max_record_bytes', NULL, NULL
  UNION ALL
  SELECT 'pgcursus.storage.format', 'string', NULL, NULL, '{arrays,packed}', NULL, NULL, NULL
  UNION ALL
  SELECT c.name, c.type, 0, NULL, NULL, NULL, c.only_value, c.hint
    FROM (VALUES
      ('remote.storage.enable', 'boolean', 'false', 'tiered storage is not supported'),
      ('errors.deadletterqueue.group.enable', 'boolean', 'false', 'share groups always write dead letters to TOPIC.dlq'),
      ('message.timestamp.difference.max.ms', 'long', '9223372036854775807',
       'use message.timestamp.before.max.ms and message.timestamp.after.max.ms')
    ) AS c (name, type, only_value, hint)
  UNION ALL
  -- These are kept in topic_configs. All but the compression configs apply only to Kafka's storage and have no effect.
  SELECT c.name, c.type, c.minimum, c.maximum, c.choices::text[], NULL, NULL, NULL
    FROM (VALUES
      ('compression.type',                        'string',  NULL,    NULL, '{producer,uncompressed,gzip,snappy,lz4,zstd}'),
      ('compression.gzip.level',                  'int',     -1,      9,    NULL),
      ('compression.lz4.level',                   'int',     1,       17,   NULL),
      ('compression.zstd.level',                  'int',     -131072, 22,   NULL),
      ('flush.messages',                          'long',    1,       NULL, NULL),
      ('flush.ms',                                'long',    0,       NULL, NULL),
      ('segment.index.bytes',                     'int',     4,       NULL, NULL),
      ('index.interval.bytes',                    'int',     0,       NULL, NULL),
      ('file.delete.delay.ms',                    'long',    0,       NULL, NULL),
      ('preallocate',                             'boolean', NULL,    NULL, NULL),
      ('message.format.version',                  'string',  NULL,    NULL, NULL),
      ('message.downconversion.enable',           'boolean', NULL,    NULL, NULL),
      ('unclean.leader.election.enable',          'boolean', NULL,    NULL, NULL),
      ('leader.replication.throttled.replicas',   'list',    NULL,    NULL, NULL),
      ('follower.replication.throttled.replicas', 'list',    NULL,    NULL, NULL),
      ('local.retention.ms',                      'long',    -2,      NULL, NULL),
      ('local.retention.bytes',                   'long',    -2,      NULL, NULL),
      ('remote.copy.lag.ms',                      'long',    -1,      NULL, NULL),
      ('remote.copy.lag.bytes',                   'long',    -1,      NULL, NULL),
      ('remote.log.copy.disable',                 'boolean', NULL,    NULL, NULL),
      ('remote.log.delete.on.disable',            'boolean', NULL,    NULL, NULL)
    ) AS c (name, type, minimum, maximum, choices)
$$;
