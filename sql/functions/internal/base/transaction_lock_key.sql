-- transaction_lock_key: the key of the advisory lock that serializes operations on a transactional id.
--
-- Arguments: _transactional_id.
-- Returns:   a negative key; partition keys are positive. A hash collision only makes two ids wait for each other.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus_internal.transaction_lock_key(_transactional_id text)
RETURNS bigint
LANGUAGE sql IMMUTABLE PARALLEL SAFE
AS $$
  SELECT -1 - (hashtextextended(_transactional_id, 0) & 4611686018427387903)
$$;
