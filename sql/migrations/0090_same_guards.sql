-- A share session releases only the deliveries that it names.
DROP FUNCTION IF EXISTS pgcursus_internal.share_member_release, pgcursus_internal.release_member_jobs;

-- These get an argument for a guard: against deleting a queue with workers, and against a minimum that is not met.
DROP FUNCTION IF EXISTS pgcursus_internal.remove_group, pgcursus_internal.save_topic;

-- Metadata for all topics needs their min.insync.replicas.
DROP FUNCTION IF EXISTS pgcursus_internal.list_topics;
