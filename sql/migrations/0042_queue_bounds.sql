-- A queue's position bounds every search among its deliveries (docs/internals/queues.md#bounds).

LOCK TABLE pgcursus_internal.queue_positions, pgcursus_internal.queue_deliveries, pgcursus_internal.order_key_changes;

DROP FUNCTION IF EXISTS
  pgcursus_internal.acquire_across_partitions, pgcursus_internal.acquire_records, pgcursus_internal.add_order_keys,
  pgcursus_internal.expire_leases, pgcursus_internal.first_lease_end, pgcursus_internal.key_blockers,
  pgcursus_internal.lease_prefetched_jobs, pgcursus_internal.lease_returned_jobs, pgcursus_internal.lock_queue_partition,
  pgcursus_internal.mark_blocked_jobs, pgcursus_internal.open_window, pgcursus_internal.queue_work,
  pgcursus_internal.take_without_window, pgcursus_internal.unblocked_jobs;

ALTER TYPE pgcursus_internal.queue_settings ADD ATTRIBUTE window_batch int;
COMMENT ON COLUMN pgcursus_internal.queue_settings.window_batch IS
  'Not a config: the jobs per call for which this delivery may open a window. NULL: it opens none.';

-- The first reason for a worker to lock a partition; see queue_work().
CREATE TYPE pgcursus_internal.work_reason AS ENUM ('start', 'redeliveries', 'expiries', 'changes', 'jobs', 'one_job');

-- What a queue has to do in a partition; see queue_work().
CREATE TYPE pgcursus_internal.partition_work AS (
  log_id          bigint,                         -- Log ID.
  partition       int,                            -- Partition number.
  reason          pgcursus_internal.work_reason,  -- NULL: nothing.
  next_at         timestamptz,                    -- When there may be work without an append or a notification.
  earliest_offset bigint,                         -- The local log start offset.
  end_offset      bigint                          -- The queue may deliver the records below this offset.
);

-- Changes to queue_deliveries that the queue's position does not reflect yet; see apply_queue_changes(). A transaction that
-- settles or returns a job does not hold the partition's lock, and an insert here never waits or conflicts.
CREATE TABLE pgcursus_internal.queue_changes (
  log_id         bigint      NOT NULL,                               -- Log ID.
  partition      int         NOT NULL,                               -- Partition number.
  group_id       bigint      NOT NULL,                               -- See group_definitions.
  xid            xid8        NOT NULL DEFAULT pg_current_xact_id(),  -- See current_commit_horizon().
  span           int8range,                                          -- The delivery_span() of a returned row.
  available_at   timestamptz,                                        -- Of that row.
  order_key      bytea,                                              -- A key that may have another first job.
  was_prefetched boolean     NOT NULL DEFAULT false,                 -- A prefetched job of that key was removed.
  id             uuid        NOT NULL DEFAULT gen_random_uuid(),     -- Keeps inserts from conflicting.
  PRIMARY KEY (log_id, partition, group_id, xid, id)
) WITH (vacuum_truncate = off, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000,
        autovacuum_vacuum_cost_delay = 0, autovacuum_vacuum_insert_threshold = -1);

ALTER TABLE pgcursus_internal.queue_positions
  DROP COLUMN prefetched_from,
  ADD COLUMN rows_from          bigint         NOT NULL DEFAULT 0,
  ADD COLUMN widest_row         bigint         NOT NULL DEFAULT 1,
  ADD COLUMN leased_offsets     int8multirange NOT NULL DEFAULT '{}',
  ADD COLUMN prefetched_offsets int8multirange NOT NULL DEFAULT '{}',
  ADD COLUMN returned_offsets   int8multirange NOT NULL DEFAULT '{}',
  ADD COLUMN backoff_ends       tstzmultirange NOT NULL DEFAULT '{}',
  ADD COLUMN changes_horizon    pgcursus_internal.commit_horizon,
  ADD COLUMN tighten_after      bigint         NOT NULL DEFAULT 0,
  ADD COLUMN tighten_at         timestamptz    NOT NULL DEFAULT '-infinity',
  ADD COLUMN is_keyed           boolean        NOT NULL DEFAULT false,
  ADD COLUMN key_floors         jsonb          NOT NULL DEFAULT '{}';
COMMENT ON COLUMN pgcursus_internal.queue_positions.next_expiry IS
  'When check_leases() is due. No lease expires earlier, unless it was locked or uncommitted at the last check.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.rows_from IS 'Only redriven rows of queue_deliveries have a lower offset.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.widest_row IS 'No row''s delivery_span() has more offsets.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.leased_offsets IS
  'Includes the leased rows, and those that a window may lease.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.prefetched_offsets IS 'Includes the prefetched rows that are not blocked.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.returned_offsets IS
  'Includes the returned rows that have no backoff and are not blocked.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.backoff_ends IS
  'Includes available_at of the rows that have a backoff and are not blocked.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.changes_horizon IS 'The rows of queue_changes are beyond it.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.tighten_after IS
  'check_leases() reads all leased rows after so many more jobs.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.tighten_at IS 'It also does so whenever it runs after this time.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.keyed_from IS
  'No row whose order_key is not in key_floors has a lower offset. NULL: no row is blocked.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.is_keyed IS 'The queue is ordered, and every row has an order_key.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.key_floors IS
  'The order keys, in hexadecimal, that keyed_from has left behind, each with an offset below which it has no row.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.available_at IS 'The end of the backoff; -infinity without one.';

-- The first call of a worker tightens these bounds.
UPDATE pgcursus_internal.queue_positions q
   SET (rows_from, widest_row, leased_offsets, prefetched_offsets, keyed_from) = (
         SELECT coalesce(min(d.first_offset), q.next_offset), coalesce(max(upper(d.offsets) - d.first_offset), 1),
                coalesce(multirange(range_merge(range_agg(int8range(d.first_offset, upper(d.offsets))))), '{}'),
                coalesce(multirange(range_merge(range_agg(d.offsets) FILTER (WHERE d.is_prefetched))), '{}'),
                min(d.first_offset) FILTER (WHERE d.order_key IS NOT NULL)
           FROM pgcursus_internal.queue_deliveries d
          WHERE d.log_id = q.log_id AND d.partition = q.partition AND d.group_id = q.group_id),
       window_until = NULL;
INSERT INTO pgcursus_internal.queue_changes (log_id, partition, group_id, span, available_at)
SELECT d.log_id, d.partition, d.group_id, int8range(d.first_offset, upper(d.offsets)), d.available_at
  FROM pgcursus_internal.queue_deliveries d
 WHERE d.leased_until IS NULL AND NOT d.is_prefetched;
INSERT INTO pgcursus_internal.queue_changes (log_id, partition, group_id, order_key)
SELECT DISTINCT d.log_id, d.partition, d.group_id, d.order_key FROM pgcursus_internal.queue_deliveries d WHERE d.is_blocked;
UPDATE pgcursus_internal.queue_positions q
   SET prefetched_count = (SELECT count(*)
                             FROM pgcursus_internal.queue_deliveries d
                            WHERE d.log_id = q.log_id AND d.partition = q.partition AND d.group_id = q.group_id
                              AND d.is_prefetched AND d.order_key IS NOT NULL)
 WHERE q.prefetched_count > 0;
DROP TABLE pgcursus_internal.order_key_changes;

-- With "+ 0", a search that is meant for one of these indexes cannot use the primary key. The planner would choose between
-- them by chance, because its statistics do not count the dead rows.
DROP INDEX pgcursus_internal.queue_deliveries_order_key, pgcursus_internal.queue_deliveries_prefetched,
           pgcursus_internal.queue_deliveries_unblocked, pgcursus_internal.queue_deliveries_waiting;
CREATE INDEX queue_deliveries_order_key ON pgcursus_internal.queue_deliveries (order_key, is_blocked, (first_offset + 0))
  WHERE order_key IS NOT NULL;
CREATE INDEX queue_deliveries_available
  ON pgcursus_internal.queue_deliveries (
    (log_id + 0), (partition + 0), (group_id + 0), is_prefetched, available_at, (first_offset + 0))
  WHERE leased_until IS NULL AND NOT is_blocked;
