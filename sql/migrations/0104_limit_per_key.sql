-- The mechanism of ordered queues also limits the running jobs of a key; see sql/functions/internal/queue/ordering.sql.

-- What a row of queue_deliveries means for its key; see key_state_of().
CREATE TYPE pgcursus_internal.key_state AS ENUM ('active', 'backoff', 'blocked');

DROP INDEX pgcursus_internal.queue_deliveries_order_key;
CREATE INDEX queue_deliveries_order_key ON pgcursus_internal.queue_deliveries (
  order_key,
  (CASE WHEN is_blocked THEN 'blocked'::pgcursus_internal.key_state WHEN available_at > '-infinity' THEN 'backoff' ELSE 'active' END),
  (first_offset + 0)
) WHERE order_key IS NOT NULL;
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.is_prefetched IS 'No worker has received the jobs yet. Only a blocked row has several.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.byte_count IS 'Prefetched jobs: the approximate size of a record.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.order_key IS
  'Keyed queues: see order_key_of(). Such a row has no copy of its record, and only one job unless it is blocked.';
COMMENT ON COLUMN pgcursus_internal.queue_deliveries.is_blocked IS
  'Keyed queues: the jobs wait for others of their key; see mark_blocked_jobs(). A leased job is never marked.';

ALTER TABLE pgcursus_internal.queue_changes DROP COLUMN was_prefetched;
ALTER TABLE pgcursus_internal.queue_positions
  DROP COLUMN prefetched_count,
  ADD COLUMN key_limit               int,
  ADD COLUMN is_ordered              boolean NOT NULL DEFAULT false,
  ADD COLUMN next_prefetched_offsets int8multirange NOT NULL DEFAULT '{}',
  ADD COLUMN next_returned_offsets   int8multirange NOT NULL DEFAULT '{}';
UPDATE pgcursus_internal.queue_positions SET (key_limit, is_ordered) = (1, true) WHERE keyed_from IS NOT NULL;
COMMENT ON COLUMN pgcursus_internal.queue_positions.key_limit IS 'The jobs of one key that may be active; 1 if is_ordered. NULL: any number.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.is_ordered IS 'Only the first unsettled job of a key may run.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.is_keyed IS 'There is a key_limit, and every row has an order_key.';
COMMENT ON COLUMN pgcursus_internal.queue_positions.next_prefetched_offsets IS
  'As prefetched_offsets, for the rows that have been unblocked during this round; see start_round().';
COMMENT ON COLUMN pgcursus_internal.queue_positions.next_returned_offsets IS 'Likewise for returned_offsets.';

DROP FUNCTION IF EXISTS
  pgcursus_internal.apply_queue_changes, pgcursus_internal.change_order, pgcursus_internal.deliveries_within, pgcursus_internal.key_blockers,
  pgcursus_internal.mark_blocked_jobs, pgcursus_internal.prefetch_jobs, pgcursus_internal.refresh_position;
