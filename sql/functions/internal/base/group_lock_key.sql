-- group_lock_key: returns the advisory lock key of a consumer group.
--
-- The key is negative and so never a partition's. A hash collision only causes extra waiting. Offset commits from
-- brokers request the lock in shared mode without waiting, so one group cannot delay a commit batch. Changes to the
-- members or the generation lock the group's row first and then take this lock exclusively. See
-- docs/internals/locking.md.
CREATE OR REPLACE FUNCTION pgcursus_internal.group_lock_key(_group text)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT pg_catalog.hashtextextended(_group, 0) | (-9223372036854775808)::bigint
$$;
