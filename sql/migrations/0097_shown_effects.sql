-- Resets count running jobs, a deleted queue remembers where it ended, and a lag says whether it is an upper bound.

DROP FUNCTION IF EXISTS pgcursus_internal.cancel_queue_job, pgcursus_internal.change_listed_jobs;
