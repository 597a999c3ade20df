-- A CRS2 client can tie its offsets and its commits to one history of the log.

DROP FUNCTION IF EXISTS pgcursus_internal.fetch_offset, pgcursus_internal.commit_offsets, pgcursus_internal.end_transaction;
