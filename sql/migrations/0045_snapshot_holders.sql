-- These functions now also return the holders of old snapshots.
DROP FUNCTION IF EXISTS pgcursus_internal.postgresql_stats, pgcursus_internal.show_blockers;
