-- The mechanism of ordered queues also limits the running jobs of a key; see sql/functions/internal/queue/ordering.sql.

-- What a row of queue_deliveries means for its key; see key_state_of().
CREATE TYPE pgcursus_internal.key_state AS ENUM ('active', 'backoff', 'blocked', 'backlog');

DROP INDEX pgcursus_internal.queue_deliveries_order_key;
CREATE INDEX queue_deliveries_order_key ON pgcursus_internal.queue_deliveries (
  order_key,
  (CASE WHEN is_blocked AND is_prefetched THEN 'backlog'::pgcursus_internal.key_state WHEN is_blocked THEN 'blocked'
        WHEN available_at > '-infinity' THEN 'backoff' ELSE 'active' END),
  (first_offset + 0)
) WHERE order_key IS NOT NULL;
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.is_prefetched IS 'No worker has received the jobs yet. Only a blocked row has several.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.byte_count IS 'Prefetched jobs: the approximate size of a record.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.order_key IS
  'Keyed queues: see order_key_of(). Such a row has no copy of its record, and only one job unless it is blocked.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.is_blocked IS
  'Keyed queues: the jobs wait for others of their key; see mark_blocked_jobs(). A leased job is never marked.';

ALTER TABLE pgcursus_internal.queue_changes DROP COLUMN was_prefetched, ADD COLUMN backlog_change int NOT NULL DEFAULT 0;
COMMENT ON COLUMN pgcursus_internal.queue_changes.backlog_change IS 'To be added to backlog_count of the position.';

ALTER TABLE pgcursus_internal.queue_positions
  DROP COLUMN prefetched_count,
  ADD COLUMN backlog_count           bigint NOT NULL DEFAULT 0,
  ADD COLUMN found_in_round          int NOT NULL DEFAULT 0,
  ADD COLUMN key_limit               int,
  ADD COLUMN is_ordered              boolean NOT NULL DEFAULT false,
  ADD COLUMN next_prefetched_offsets int8multirange NOT NULL DEFAULT '{}',
  ADD COLUMN next_returned_offsets   int8multirange NOT NULL DEFAULT '{}';
UPDATE pgcursus_internal.queue_positions q
   SET key_limit = 1, is_ordered = true,
       backlog_count = (SELECT count(*) FROM pgcursus_internal.queue_deliveries d
                         WHERE (d.log_id, d.partition, d.group_id) = (q.log_id, q.partition, q.group_id) AND d.is_blocked AND d.is_prefetched)
 WHERE q.keyed_from IS NOT NULL;
COMMENT ON COLUMN pgcursus_internal.queue_positions.backlog_count IS 'The jobs whose key_state is backlog, for monitoring.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.found_in_round IS 'The jobs that were not blocked when this round read them.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.key_limit IS 'The jobs of one key that may be active; 1 if is_ordered. NULL: any number.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.is_ordered IS 'Only the first unsettled job of a key may run.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.is_keyed IS 'There is a key_limit, and every row has an order_key.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.next_prefetched_offsets IS
  'As prefetched_offsets, for the rows that have been unblocked during this round; see start_round().';
COMMENT ON COLUMN pgcursus_internal.queue_positions.next_returned_offsets IS 'Likewise for returned_offsets.';

DROP FUNCTION IF EXISTS
  pgcursus_internal.apply_queue_changes, pgcursus_internal.change_order, pgcursus_internal.current_deliveries,
  pgcursus_internal.deliveries_within, pgcursus_internal.key_blockers, pgcursus_internal.mark_blocked_jobs,
  pgcursus_internal.pending_changes, pgcursus_internal.prefetch_jobs, pgcursus_internal.refresh_position;
