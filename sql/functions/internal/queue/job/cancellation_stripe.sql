-- cancellation_stripe: returns the number, from -32 to -1, that a block of 32 offsets has in cancellation_lock_key().
--
-- The numbers repeat, so that a transaction needs few locks to cancel many jobs.
CREATE OR REPLACE FUNCTION pgcursus_internal.cancellation_stripe(_offset bigint)
RETURNS int
LANGUAGE sql IMMUTABLE
AS $$
  SELECT (_offset / 32 % 32 - 32)::int
$$;
