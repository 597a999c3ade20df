-- An outbox publishes each change when it is made, and checks its table first. sql/convert_outboxes.sql replaces the triggers.

DROP FUNCTION IF EXISTS pgcursus.outbox, pgcursus_internal.check_outbox, pgcursus_internal.outbox_topic,
  pgcursus_internal.open_chunk_cursor, pgcursus_internal.publish_chunk, pgcursus_internal.publish_changes,
  pgcursus_internal.column_bytes, pgcursus_internal.enqueue_row_change, pgcursus_internal.enqueue_trigger_record;
DROP TABLE pgcursus_internal.outbox_key_states;
ALTER TABLE pgcursus_internal.outbox_records DROP COLUMN key_state_id;

-- The changes of tables with an outbox, from the moment of the change until its trigger fires at the end of the statement.
-- No other transaction sees a row.
CREATE UNLOGGED TABLE pgcursus_internal.staged_changes (
  xid          xid8   NOT NULL,              -- The transaction that has made the change.
  table_id     oid    NOT NULL,              -- The table or partition.
  topic        text   COLLATE "C" NOT NULL,  -- Topic name.
  operation    text   COLLATE "C" NOT NULL,  -- As TG_OP.
  row_id       text   COLLATE "C" NOT NULL,  -- The ctid of the new or deleted row. For TRUNCATE, any unique text.
  tombstone_id bigint,                       -- The ID in outbox_records for the tombstone of removed_key.
  removed_key  bytea,                        -- The key that the table no longer has. NULL: there is no tombstone.
  record_id    bigint,                       -- The ID in outbox_records for the new row. NULL: there is none.
  key          bytea,                        -- Record key.
  payload      bytea,                        -- Record value.
  headers      bytea,                        -- The value of the headers column, as JSON.
  PRIMARY KEY (xid, table_id, topic, operation, row_id)
) WITH (vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 10000,
        autovacuum_vacuum_cost_delay = 0, autovacuum_vacuum_insert_threshold = -1, toast.vacuum_truncate = off,
        toast.autovacuum_vacuum_scale_factor = 0, toast.autovacuum_vacuum_threshold = 10000,
        toast.autovacuum_vacuum_cost_delay = 0);
ALTER TABLE pgcursus_internal.staged_changes ALTER payload SET STORAGE EXTERNAL;

-- The result of lastval() in a session that has published; see restore_lastval(). An unlogged sequence would be
-- unreadable on a standby that is promoted before its next restartpoint, as observed on PostgreSQL 15.18.
CREATE SEQUENCE pgcursus_internal.restored_lastval MINVALUE -9223372036854775808 START 0 CYCLE;

-- A table's outbox, with the current names of its columns; see inspect_outbox().
CREATE TYPE pgcursus_internal.table_outbox AS (
  events      text[],  -- Of insert, update and delete.
  key_columns text[],  -- The named key column, or those of the primary key. NULL: the records have no key.
  payload     text,    -- NULL: the row.
  headers     text,    -- NULL: none.
  columns     text[],  -- The columns of the row that are published. NULL: all.
  problem     text,    -- Why the outbox is not sound. NULL: it is.
  remedy      text     -- A sentence for the hint.
);

-- A sequence would change lastval() in every function that notifies.
ALTER TABLE pgcursus_internal.deferred_notifications ALTER id DROP IDENTITY;
ALTER TABLE pgcursus_internal.deferred_notifications
  ALTER id TYPE bytea USING int8send(id), ALTER id SET DEFAULT timestamptz_send(clock_timestamp()) || uuid_send(gen_random_uuid());
COMMENT ON COLUMN pgcursus_internal.deferred_notifications.id IS 'The time of the call, and random bytes.';
INSERT INTO pgcursus_internal.deferred_notifications (kind, payload) VALUES ('', '');  -- allocates a page again; see finish.sql
DELETE FROM pgcursus_internal.deferred_notifications WHERE kind = '';
