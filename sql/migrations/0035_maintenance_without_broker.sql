-- An SQL client can relay the outbox and run housekeeping while no broker is live; see maintain().

-- The broker settings that housekeeping and maintain() use. The housekeeping leader stores its own, and the defaults
-- are the broker's. NULL: unknown, so nothing expires under this setting.
CREATE TABLE pgcursus_internal.housekeeping_settings (
  is_only                          boolean PRIMARY KEY DEFAULT true CHECK (is_only),  -- Limits the table to one row.
  log_retention_hours              bigint DEFAULT 168,                     -- Default of retention.ms.
  producer_state_ttl_ms            bigint DEFAULT 86400000,                -- For expire_producers().
  idempotency_key_ttl_ms           bigint DEFAULT 86400000,                -- For expire_published_keys().
  offset_retention_ms              bigint DEFAULT 604800000,               -- For expire_groups().
  transactional_id_expiration_ms   bigint DEFAULT 604800000,               -- For expire_transactional_ids().
  broker_expiration_ms             bigint NOT NULL DEFAULT 3600000,        -- For expire_dead_brokers().
  consumer_session_timeout_ms      bigint NOT NULL DEFAULT 30000,          -- For expire_group_members().
  log_retention_bytes              bigint NOT NULL DEFAULT -1,             -- Default of retention.bytes.
  log_segment_bytes                bigint NOT NULL DEFAULT 1073741824,     -- Default of segment.bytes.
  log_segment_roll_ms              bigint NOT NULL DEFAULT 604800000,      -- Default of segment.ms.
  log_min_cleanable_dirty_ratio    double precision NOT NULL DEFAULT 0.5,  -- Default of min.cleanable.dirty.ratio.
  storage_table_bytes              bigint NOT NULL DEFAULT 268435456,      -- For maintain_storage_tables().
  outbox_poll_interval_ms          bigint NOT NULL DEFAULT 20,             -- For maintain().
  consumer_heartbeat_check_ms      bigint NOT NULL DEFAULT 5000,           -- An interval in housekeeping_tasks().
  high_watermark_check_interval_ms bigint NOT NULL DEFAULT 1000,           -- Likewise.
  kv_expiry_interval_ms            bigint NOT NULL DEFAULT 1000,           -- Likewise.
  log_compaction_check_interval_ms bigint NOT NULL DEFAULT 300000,         -- Likewise.
  log_retention_check_interval_ms  bigint NOT NULL DEFAULT 300000,         -- Likewise.
  offset_trim_interval_ms          bigint NOT NULL DEFAULT 30000,          -- Likewise.
  removal_check_interval_ms        bigint NOT NULL DEFAULT 5000,           -- Likewise.
  sql_listen_interval_ms           bigint NOT NULL DEFAULT 200,            -- Likewise.
  transaction_check_interval_ms    bigint NOT NULL DEFAULT 5000,           -- Likewise.
  transaction_cleanup_interval_ms  bigint NOT NULL DEFAULT 60000           -- Likewise.
);
INSERT INTO pgcursus_internal.housekeeping_settings DEFAULT VALUES;

-- In an upgrade, the previous brokers may have kept data for longer than the defaults do.
UPDATE pgcursus_internal.housekeeping_settings
   SET (log_retention_hours, producer_state_ttl_ms, idempotency_key_ttl_ms, offset_retention_ms,
        transactional_id_expiration_ms) = (NULL, NULL, NULL, NULL, NULL)
 WHERE EXISTS (SELECT FROM pgcursus_internal.schema_migrations m WHERE m.applied_at < now())
    OR EXISTS (SELECT FROM pgcursus_internal.topic_definitions);

DROP FUNCTION IF EXISTS pgcursus_internal.find_unreplicated();
