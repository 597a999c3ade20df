-- Jobs are selected for a retry, a cancellation or a discard by one function; see queue/job_selection.sql.
DROP FUNCTION IF EXISTS pgcursus_internal.change_jobs, pgcursus_internal.change_dead_letters, pgcursus_internal.settle_dead_letters;

-- isolate(receipt, alone) gets a default instead.
DROP FUNCTION IF EXISTS pgcursus.isolate(text);

-- It gains an argument and a result.
DROP FUNCTION IF EXISTS pgcursus_internal.register_listener(text);
