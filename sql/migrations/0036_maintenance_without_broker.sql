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

-- The caller of maintain() that stands in for a broker, and its schedule. There is at most one row, and none after a
-- crash or a failover. The relay's advisory lock protects it.
CREATE UNLOGGED TABLE pgcursus_internal.stand_in_leases (
  -- Each change increments it, so a lookup in descending order skips the rows that an old snapshot keeps.
  version           bigint      PRIMARY KEY,
  worker            text        NOT NULL,                 -- The holder, as passed to maintain().
  expires_at        timestamptz NOT NULL DEFAULT now(),   -- The end of the lease.
  poll_at           timestamptz NOT NULL DEFAULT now(),   -- After a failure, the outbox is not polled earlier.
  skips_poll        boolean     NOT NULL DEFAULT false,   -- The next call belongs to another step.
  has_backlog       boolean     NOT NULL DEFAULT false,   -- The next poll will find records.
  deliver_at        timestamptz NOT NULL DEFAULT now(),   -- When deliver_due_records() is due.
  delivery_position text        NOT NULL DEFAULT '',      -- The setting pgcursus.delivery_position.
  check_at          timestamptz NOT NULL DEFAULT now(),   -- When check_outbox_delay() is due.
  held_at           timestamptz DEFAULT now(),            -- When relay_held_records() is due. NULL: no records are held.
  held_log_id       bigint      NOT NULL DEFAULT 0,       -- The log of its last call.
  held_partition    int         NOT NULL DEFAULT 0,       -- The partition of its last call.
  unnotified_topics text[],                               -- Topics whose listeners the next call notifies.
  last_record_id    bigint,                               -- The last value of outbox_records_id_seq that was seen.
  published_at      timestamptz NOT NULL DEFAULT now(),   -- When that changed.
  write_count       bigint,                               -- The last value of unnotified_writes that was seen.
  written_at        timestamptz NOT NULL DEFAULT '-infinity',  -- When that changed.
  task              text,                                 -- The next housekeeping task. NULL: it has to be chosen.
  task_at           timestamptz NOT NULL DEFAULT now()    -- When that is due.
) WITH (vacuum_truncate = off, autovacuum_vacuum_threshold = 1000);

-- The housekeeping schedule of the holder of stand_in_leases.
CREATE UNLOGGED TABLE pgcursus_internal.stand_in_tasks (
  name        text        COLLATE "C" PRIMARY KEY, -- As in housekeeping_tasks().
  due_at      timestamptz NOT NULL DEFAULT now(),  -- When the next step is due.
  idle_due_at timestamptz NOT NULL DEFAULT now(),  -- Applies instead while nothing is being written.
  state       text        NOT NULL DEFAULT ''      -- The value of the task's state_setting.
) WITH (fillfactor = 50, vacuum_truncate = off);

-- 1 if publishers notify a caller of maintain(), 0 if they notify the brokers.
CREATE SEQUENCE pgcursus_internal.outbox_relay_is_stand_in MINVALUE 0 MAXVALUE 1 START 0;

DROP FUNCTION IF EXISTS pgcursus_internal.set_relay_idle(boolean);
DROP FUNCTION IF EXISTS pgcursus_internal.find_unreplicated();
