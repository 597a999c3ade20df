-- elect_leader: makes a broker the preferred leader of a partition.
--
-- Arguments: _leader        the leader if no live broker has been elected, as computed by the caller;
--            _leader_epoch  the leader epoch that the caller has read.
-- Returns:   one row. The epoch is incremented only if the leader changes.
-- Errors:    PC001 partition_not_found {topic, partition}; leader_election_rejected {topic, partition, broker, reason}
--            if the broker is unknown or not alive, or the epoch has changed.
-- Tables:    topic_definitions, broker_registrations (read), partition_states, partition_replicas (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.elect_leader(
  _topic text, _partition int, _broker text, _leader text, _leader_epoch bigint)
RETURNS TABLE (previous_leader text, leader text, leader_epoch bigint, changed boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER ROWS 1
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _state    pg_catalog.record;
  _is_alive boolean;
  _reason   pg_catalog.text;
BEGIN
  SELECT p.log_id, log_epoch() + p.leader_epoch AS leader_epoch, n.broker_id AS elected INTO _state
    FROM topic_definitions t
    JOIN partition_states p ON p.log_id = t.log_id AND p.partition = _partition
    LEFT JOIN broker_registrations n
      ON n.broker_id = p.preferred_broker AND n.lock_key = ANY (live_broker_keys())
   WHERE t.name = _topic
     FOR UPDATE OF p;
  IF NOT FOUND THEN
    PERFORM raise_error('partition_not_found', jsonb_build_object('topic', _topic, 'partition', _partition));
  END IF;
  SELECT n.lock_key = ANY (live_broker_keys()) INTO _is_alive
    FROM broker_registrations n WHERE n.broker_id = _broker;
  IF _is_alive IS NULL THEN
    _reason := 'the broker is not registered';
  ELSIF NOT _is_alive THEN
    _reason := 'the broker is inactive';
  ELSIF _state.leader_epoch <> _leader_epoch THEN
    _reason := 'the leader epoch was changed concurrently';
  END IF;
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('leader_election_rejected',
                   jsonb_build_object('topic', _topic, 'partition', _partition, 'broker', _broker,
                                      'reason', _reason));
  END IF;

  previous_leader := coalesce(_state.elected, _leader, '');
  leader := _broker;
  changed := previous_leader <> _broker;
  leader_epoch := _state.leader_epoch + changed::int;
  UPDATE partition_states p
     SET preferred_broker = _broker, leader_epoch = p.leader_epoch + changed::int
   WHERE p.log_id = _state.log_id AND p.partition = _partition;
  DELETE FROM partition_replicas r USING topic_definitions t  -- its order would override the election
   WHERE t.name = _topic AND r.topic_id = t.topic_id AND r.partition = _partition;
  IF changed OR FOUND THEN
    PERFORM audit('elect_leader', 'topic', _topic, jsonb_build_object('partition', _partition, 'leader', _broker));
    PERFORM notify_brokers('control', 'topic ' || _topic);
  END IF;
  RETURN NEXT;
END
$$;
