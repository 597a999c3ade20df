-- consumer_group_refresh: brings the epoch and target assignment of a locked consumer group up to date, and returns its row.
--
-- Arguments: _has_changed  a member has joined or changed its subscription;
--            _interval_ms  the minimum time between two assignments (KIP-1263).
-- Tables:    as bump_group_epoch() and consumer_group_assign().
CREATE OR REPLACE FUNCTION pgcursus_internal.consumer_group_refresh(
  _g pgcursus_internal.group_definitions, _has_changed boolean, _interval_ms int)
RETURNS pgcursus_internal.group_definitions
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  IF _has_changed OR (_g.assignment_epoch = _g.generation
                      AND _g.metadata_hash IS DISTINCT FROM topic_metadata_hash(_g.subscribed_topics)) THEN
    _g := bump_group_epoch(_g);
  END IF;
  IF _g.assignment_epoch < _g.generation
     AND (_interval_ms > 0 AND _g.last_rebalance > clock_timestamp() - _interval_ms * interval '1 ms') IS NOT TRUE THEN
    _g := consumer_group_assign(_g);
  END IF;
  RETURN _g;
END
$$;
