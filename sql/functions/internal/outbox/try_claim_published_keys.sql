-- try_claim_published_keys: claim_published_keys() for the relay, which must not wait for an application's transaction.
--
-- Returns:   false if a key is busy, and none was claimed; NULL without _ids.
-- Tables:    as claim_published_keys().
CREATE OR REPLACE FUNCTION pgcursus_internal.try_claim_published_keys(_ids bigint[])
RETURNS boolean
LANGUAGE plpgsql VOLATILE STRICT
SET lock_timeout = '5ms'
AS $$
BEGIN
  PERFORM claim_published_keys(_ids);
  RETURN true;
EXCEPTION WHEN lock_not_available THEN
  RETURN false;
END
$$;
