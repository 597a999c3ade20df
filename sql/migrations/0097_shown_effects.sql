-- Resets count running jobs, a deleted queue remembers where it ended, and a lag says whether it is an upper bound.

DROP FUNCTION IF EXISTS pgcursus_internal.reset_group_offsets, pgcursus_internal.count_reset_jobs, pgcursus_internal.delete_group,
  pgcursus_internal.cancel_queue_job, pgcursus_internal.change_listed_jobs, pgcursus_internal.group_lag_stats,
  pgcursus_internal.show_group, pgcursus_internal.show_groups, pgcursus_internal.show_queue, pgcursus_internal.show_queues,
  pgcursus_internal.show_job;

ALTER TYPE pgcursus.offset_reset ADD ATTRIBUTE running bigint;
COMMENT ON COLUMN pgcursus.offset_reset.running IS
  'The number of running jobs whose leases are revoked. Each is also replayed or skipped. 0 unless the group is a queue.';

ALTER TABLE pgcursus_internal.lost_offsets ADD COLUMN end_offset bigint;
COMMENT ON COLUMN pgcursus_internal.lost_offsets.end_offset IS
  'For a queue, the log end offset when it lost its jobs. NULL for another group, and after a deletion by 0.6.0 or earlier.';

DELETE FROM pgcursus_internal.recent_figures;
ALTER TYPE pgcursus_internal.group_figures ADD ATTRIBUTE uncertain_lag bigint;
COMMENT ON COLUMN pgcursus_internal.group_figures.uncertain_lag IS 'The part of lag that is in partitions without a committed offset.';
