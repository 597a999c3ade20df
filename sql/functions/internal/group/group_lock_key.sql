-- group_lock_key: returns the advisory lock key of a consumer group.
--
-- The key is negative and so never a partition's. A hash collision only causes extra waiting. Brokers' offset commits
-- try the lock in shared mode, so a commit batch never waits for one group. Changes to members or generation take it
-- exclusively, after the group's row. See docs/internals/locking.md.
CREATE OR REPLACE FUNCTION pgcursus_internal.group_lock_key(_group text)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT pg_catalog.hashtextextended(_group, 0) | (-9223372036854775808)::bigint
$$;
