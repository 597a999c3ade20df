-- share_member_acknowledge: applies a share consumer's acknowledgements, even if it has left the group.
--
-- Arguments: _log_ids, _partitions, _firsts, _lasts, _outcomes  parallel arrays, as in acknowledge_records().
-- Returns:   one row per partition, in order, with the result of acknowledge_records() and the queue's lease. For empty
--            arrays, one row with only the lease. is_settled is also false for a renewal that the group has disabled.
-- Errors:    PC001 group_not_found {group}; and as acknowledge_records().
-- Tables:    group_definitions (read), and as acknowledge_records().
CREATE OR REPLACE FUNCTION pgcursus_internal.share_member_acknowledge(
  _group text, _member text, _log_ids bigint[], _partitions int[], _firsts bigint[], _lasts bigint[], _outcomes text[])
RETURNS TABLE (log_id bigint, partition int, is_settled boolean, lease_ms bigint)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
#variable_conflict use_column
DECLARE
  _group_id  bigint;
  _batch     pg_catalog.record;
  _may_renew boolean;
BEGIN
  SELECT p.lease_ms, p.may_renew INTO lease_ms, _may_renew FROM queue_policy(_group) p;
  IF cardinality(_log_ids) = 0 THEN
    RETURN NEXT;
    RETURN;
  END IF;
  PERFORM pg_advisory_xact_lock_shared(group_lock_key(_group));
  SELECT g.group_id INTO _group_id
    FROM group_definitions g
   WHERE g.name = _group AND g.registered AND g.selector = 'queue';
  IF NOT FOUND THEN
    PERFORM raise_error('group_not_found', jsonb_build_object('group', _group));
  END IF;
  PERFORM set_config('pgcursus.ends_soon', 'on', true);
  FOR _batch IN
    SELECT s.log_id, s.partition, array_agg(s.first) AS firsts, array_agg(s.last) AS lasts,
           array_agg(s.outcome) AS outcomes
      FROM unnest(_log_ids, _partitions, _firsts, _lasts, _outcomes) AS s (log_id, partition, first, last, outcome)
     GROUP BY s.log_id, s.partition
     ORDER BY s.log_id, s.partition
  LOOP
    log_id := _batch.log_id;
    partition := _batch.partition;
    is_settled := _may_renew OR 'extend' <> ALL (_batch.outcomes);
    IF is_settled THEN
      is_settled := acknowledge_records(_group_id, log_id, partition, _member, _batch.firsts, _batch.lasts, _batch.outcomes,
                                        lease_ms, NULL);
    END IF;
    RETURN NEXT;
  END LOOP;
  IF _outcomes && '{fail,release}' THEN
    PERFORM notify_brokers('control', 'group ' || _group);  -- wake waiting consumers
  END IF;
END
$$;
