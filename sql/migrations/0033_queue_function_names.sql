-- The functions below take() have names that tell their levels apart.

DROP FUNCTION IF EXISTS pgcursus_internal.take_jobs, pgcursus_internal.take_records, pgcursus_internal.reacquire_records;
