-- add_crs2_transaction_offsets: adds a group's offsets for one topic to a CRS2 transaction.
--
-- Arguments: _transactional_id, _producer_id, _producer_epoch;
--            _group, _topic, _member, _generation  as for an ordinary commit;
--            _partitions, _offsets  arrays of one length, each partition once;
--            _max_offsets  the limit per transaction; _batch  as decide_transaction().
-- Returns:   offsets  the number of offsets added; more  true while a timed-out transaction is being aborted;
--            or the error offsets_rejected {reason}.
-- Errors:    PC001: those of check_commit_fence(), offset_commit_error() and transaction_of_epoch().
-- Tables:    transaction_states, transaction_offsets (read, written), and as check_commit_fence(),
--            offset_commit_error() and end_overdue().
--
-- The group, member and offsets are checked again at commit. Ordinary offset commits are not blocked meanwhile.
CREATE OR REPLACE FUNCTION pgcursus_internal.add_crs2_transaction_offsets(
  _transactional_id text, _producer_id text, _producer_epoch bigint, _group text, _topic text,
  _member text, _generation bigint, _partitions int[], _offsets bigint[], _max_offsets bigint,
  _batch int)
RETURNS pgcursus_internal.transaction_result
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _transaction pgcursus_internal.transaction_states;
  _fence       pgcursus_internal.commit_fence;
  _result      pgcursus_internal.transaction_result;
  _error       pg_catalog.jsonb;
  _reason      pg_catalog.text;
BEGIN
  PERFORM pg_advisory_xact_lock(transaction_lock_key(_transactional_id));
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
  _fence := check_commit_fence(_group, _topic, _member, _generation, _partitions);
  IF _fence.code IS NOT NULL THEN
    PERFORM raise_error(_fence.code, _fence.fields);
  END IF;
  _error := offset_commit_error(_fence, _group, _topic, _partitions, _offsets);
  IF _error IS NOT NULL THEN
    PERFORM raise_error(_error ->> 'code', _error -> 'fields');
  END IF;

  _transaction := transaction_of_epoch(_transactional_id, _producer_id, _producer_epoch);
  _result := end_overdue(_transaction, _batch);
  IF _result.more THEN
    RETURN _result;
  END IF;
  _reason := transaction_offsets_error(_transaction, coalesce(_result.state, _transaction.state), _fence.group_id,
                           _member, _generation, _fence.log_id, _partitions, _offsets, _max_offsets);
  IF _reason IS NOT NULL THEN
    _result.more := false;
    _result.error_code := 'offsets_rejected';
    _result.error_fields := jsonb_build_object(
      'reason', replace(_reason, '<id>', _transactional_id))::text;
    RETURN _result;
  END IF;

  IF _transaction.group_id IS NULL THEN
    UPDATE transaction_states t
       SET group_id = _fence.group_id, group_name = _group, member_id = _member,
           generation = _generation
     WHERE t.transaction_id = _transaction.transaction_id;
  END IF;
  INSERT INTO transaction_offsets AS o (transaction_id, log_id, partition, group_id, next_offset)
  SELECT _transaction.transaction_id, _fence.log_id, s.partition, _fence.group_id, s.next_offset
    FROM unnest(_partitions, _offsets) AS s (partition, next_offset)
      ON CONFLICT (transaction_id, log_id, partition, group_id)
      DO UPDATE SET next_offset = excluded.next_offset WHERE o.next_offset <> excluded.next_offset;
  _result.more := false;
  _result.state := 'open';
  _result.offsets := cardinality(_partitions)::bigint;
  RETURN _result;
END
$$;
