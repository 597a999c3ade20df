-- The management API shows a queue's history and its limit per key, and selects jobs by key.

DROP FUNCTION IF EXISTS pgcursus_internal.show_queue, pgcursus_internal.show_queues, pgcursus_internal.show_jobs,
  pgcursus_internal.show_job, pgcursus_internal.show_dead_letters, pgcursus_internal.limit_queue;
