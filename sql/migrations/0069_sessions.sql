-- A session is renewed by every commit, and is not affected by a step of the clock.

DROP FUNCTION IF EXISTS pgcursus_internal.commit_group_offsets;

-- It is unlogged, because it is set every second; see group/clock_steps.sql.
CREATE UNLOGGED SEQUENCE pgcursus_internal.clock_checked_at AS bigint;
