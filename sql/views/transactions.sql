-- transactions: producer transactions, with their age and partitions.
--
-- To find a hanging transaction, use WHERE NOT is_final ORDER BY age DESC. For a completed transaction, messages and
-- offsets are the counts at its end.
--
-- Columns:
--   transactional_id  the producer's transactional ID
--   producer_id       producer ID
--   producer_epoch    the epoch that identifies this transaction within its transactional ID
--   state             open, prepare_commit, prepare_abort, committed or aborted
--   is_final          whether it is committed or aborted
--   begun_at          start time
--   deadline          time at which it is aborted if still open
--   changed_at        time of the last state change
--   age               its duration, or the time since it started
--   messages          number of records; NULL if they were appended in batches and not counted
--   offsets           number of consumer offsets that it commits
--   group             the consumer group of those offsets
--   partitions        the partitions written, as topic/partition; a deleted or truncated topic is shown by its log ID
--   blocked_records   records in those partitions that are hidden from read_committed consumers by this or other open
--                     transactions
--   session_epoch     the epoch at which the producer was initialized, shared by all its transactions
CREATE OR REPLACE VIEW pgcursus.transactions WITH (security_barrier) AS
SELECT v.*
  FROM pgcursus_internal.every_transaction v
 WHERE pgcursus_internal.is_authorized(current_user, 'describe_transaction', 'transactional_id', v.transactional_id);
