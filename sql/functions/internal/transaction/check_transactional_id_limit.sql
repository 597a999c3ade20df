-- check_transactional_id_limit: checks that the cluster has room for one more transactional id.
--
-- Arguments: _max_ids  the setting max_transactional_ids; 0: no limit.
-- Errors:    PC001 producer_rejected {limit, reason}.
-- Tables:    as transactional_id_count().
--
-- The count lacks the ids of uncommitted transactions, so close to the limit these wait for each other.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_transactional_id_limit(_transactional_id text, _max_ids bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _max_uncommitted CONSTANT int := 1000;
BEGIN
  IF _max_ids = 0 OR transactional_id_count('') + _max_uncommitted < _max_ids THEN
    RETURN;
  END IF;
  PERFORM pg_advisory_xact_lock(1885823843, 7);
  IF transactional_id_count('') >= _max_ids THEN
    PERFORM raise_error('producer_rejected', jsonb_build_object('limit', 'max_transactional_ids', 'reason', format(
      'cannot create transactional id "%s": the cluster has reached max_transactional_ids (%s); raise that broker setting, '
      'or lower transactional_id_expiration_ms', _transactional_id, _max_ids)));
  END IF;
END
$$;
