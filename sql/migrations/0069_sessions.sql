-- A session is renewed by every commit.

DROP FUNCTION IF EXISTS pgcursus_internal.commit_group_offsets;
