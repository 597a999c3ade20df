-- check_staging: sends a stage_offsets() of an earlier release back that an upgrade finds running.
--
-- Arguments: what it passes.
-- Returns:   never.
-- Errors:    serialization_failure: the node repeats the call, which is then this release's.
-- Tables:    none.
--
-- It would go on to fail at the new key of transaction_offsets. The next release drops this function.
CREATE OR REPLACE FUNCTION pgcursus.check_staging(
  _transaction pgcursus.transaction_states, _state text, _group_id bigint, _member text,
  _generation bigint, _log_id bigint, _partitions int[], _offsets bigint[], _max_offsets bigint)
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RAISE EXCEPTION USING ERRCODE = 'serialization_failure',
    MESSAGE = 'pgcursus was upgraded at this moment',
    HINT = 'Run the transaction again.';
END
$$;
