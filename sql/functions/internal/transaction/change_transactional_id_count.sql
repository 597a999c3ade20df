-- change_transactional_id_count: adds to a result of transactional_id_count(). Call it before changing producers.
--
-- Arguments: _principal  as in transactional_id_count(); _change  negative for ids that expire.
-- Returns:   the new number.
-- Tables:    transactional_id_counts (written), and as transactional_id_count().
--
-- The lock of the empty transactional id, which no client can use, serializes all changes until their commit.
CREATE OR REPLACE FUNCTION pgcursus_internal.change_transactional_id_count(_principal text, _change bigint)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _count   bigint;
  _version bigint;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(''));
  _count := transactional_id_count(_principal) + _change;
  _version := (SELECT c.version FROM transactional_id_counts c WHERE c.principal = _principal ORDER BY c.version DESC LIMIT 1);
  DELETE FROM transactional_id_counts c WHERE c.principal = _principal AND c.version = _version;
  INSERT INTO transactional_id_counts VALUES (_principal, coalesce(_version, 0) + 1, _count);
  RETURN _count;
END
$$;
