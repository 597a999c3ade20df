-- Kafka's topic configs for segments, compaction and record validation become columns. NULL: not set on the topic.
ALTER TABLE pgcursus.topic_definitions
  ADD COLUMN segment_ms                bigint  CHECK (segment_ms >= 1),
  ADD COLUMN segment_bytes             int     CHECK (segment_bytes >= 14),
  ADD COLUMN segment_jitter_ms         bigint  CHECK (segment_jitter_ms >= 0),
  ADD COLUMN min_compaction_lag_ms     bigint  CHECK (min_compaction_lag_ms >= 0),
  ADD COLUMN max_compaction_lag_ms     bigint  CHECK (max_compaction_lag_ms >= 1),
  ADD COLUMN min_cleanable_dirty_ratio numeric CHECK (min_cleanable_dirty_ratio BETWEEN 0 AND 1),
  ADD COLUMN max_behind_ms             bigint  CHECK (max_behind_ms >= 0),     -- message.timestamp.before.max.ms
  ADD COLUMN max_record_bytes          int     CHECK (max_record_bytes >= 1),  -- max.decompressed.message.bytes
  -- retention_bytes was set as the config retention.bytes: retention never goes below it, and 0 is a real limit.
  ADD COLUMN retention_bytes_is_floor  boolean NOT NULL DEFAULT false,
  -- The topic was created through an interface that has topic configs, so the limits that it inherits from the broker
  -- have the meaning of those configs (retention_rules.sql).
  ADD COLUMN uses_configs              boolean NOT NULL DEFAULT false;

-- Until now only make_topic() chose murmur2. Values outside a config's range had no effect and are dropped.
UPDATE pgcursus.topic_definitions t
   SET uses_configs = t.partitioner = 'murmur2',
       retention_bytes_is_floor = t.partitioner = 'murmur2' AND t.retention_bytes <> 0,
       (segment_ms, segment_bytes, segment_jitter_ms, min_compaction_lag_ms, max_compaction_lag_ms,
        min_cleanable_dirty_ratio, max_behind_ms, max_record_bytes) =
       (SELECT max(c.n) FILTER (WHERE c.key = 'segment.ms' AND c.n >= 1),
               max(c.n) FILTER (WHERE c.key = 'segment.bytes' AND c.n BETWEEN 14 AND 2147483647),
               max(c.n) FILTER (WHERE c.key = 'segment.jitter.ms'),
               max(c.n) FILTER (WHERE c.key = 'min.compaction.lag.ms'),
               max(c.n) FILTER (WHERE c.key = 'max.compaction.lag.ms' AND c.n >= 1),
               max(c.n) FILTER (WHERE c.key = 'min.cleanable.dirty.ratio' AND c.n <= 1),
               max(c.n) FILTER (WHERE c.key = 'message.timestamp.before.max.ms'),
               max(c.n) FILTER (WHERE c.key = 'max.decompressed.message.bytes' AND c.n BETWEEN 1 AND 2147483647)
          FROM (SELECT s.key,
                       CASE WHEN s.value ~ '^\s*\+?([0-9]{1,30}\.?[0-9]*|\.[0-9]+)([eE]-[0-9]{1,2})?$'
                            THEN s.value::numeric END AS n
                  FROM pgcursus.topic_configs s
                 WHERE s.topic_id = t.topic_id) c
         WHERE c.n <= 9223372036854775807);
DELETE FROM pgcursus.topic_configs c
 WHERE c.key IN ('segment.ms', 'segment.bytes', 'segment.jitter.ms', 'min.compaction.lag.ms', 'max.compaction.lag.ms',
                 'min.cleanable.dirty.ratio', 'message.timestamp.before.max.ms', 'max.decompressed.message.bytes',
                 'message.timestamp.difference.max.ms', 'errors.deadletterqueue.group.enable');

ALTER TABLE pgcursus.log_segments
  -- How far the greatest record timestamp is ahead of last_appended_at.
  ADD COLUMN timestamp_lead_ms bigint NOT NULL DEFAULT 0,
  -- When last_appended_at was found to be in the future (note_clock_step.sql).
  ADD COLUMN ahead_since       timestamptz;

ALTER TABLE pgcursus.log_upkeep
  ADD COLUMN timestamp_lead_ms bigint NOT NULL DEFAULT 0,  -- of the active segment
  ADD COLUMN cleaned_offset    bigint NOT NULL DEFAULT 0,  -- the first dirty offset: compaction has passed the rows below
  ADD COLUMN last_deleted_at   timestamptz;  -- deleted_at of a tombstone that stays because it ends the partition

-- The agenda was planned without these configs.
UPDATE pgcursus.upkeep_passes SET reviewed_limits = NULL;

-- These get other arguments or more columns.
DROP FUNCTION IF EXISTS pgcursus.topic_configs(text[]);
DROP FUNCTION IF EXISTS pgcursus.retention_period(bigint, bigint, bigint);
DROP FUNCTION IF EXISTS pgcursus.retention_needs(bigint, int, bigint, bigint, bigint);
DROP FUNCTION IF EXISTS pgcursus.measure_segments(pgcursus.log_upkeep, bigint, bigint);
DROP FUNCTION IF EXISTS pgcursus.retire_segments(pgcursus.log_upkeep, bigint, timestamptz, bigint);
DROP FUNCTION IF EXISTS pgcursus.compact_partition(bigint, int, double precision, bigint, bigint, bigint);
DROP FUNCTION IF EXISTS pgcursus.is_worth_compacting(pgcursus.log_upkeep, double precision, timestamptz);
