-- add_partitions: increases a topic's partition count.
--
-- Arguments: _topic; _partitions  the new count; _validate_only  check the request but change nothing;
--            _defaults  as in save_topic();
--            _assignments  as in assign_replicas(), for the new partitions; or NULL.
-- Returns:   nothing.
-- Errors:    PC001 topic_not_found {topic}, topic_rejected {topic, reason}, and as save_topic().
-- Tables:    as save_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.add_partitions(
  _topic text, _partitions int, _validate_only boolean, _defaults jsonb, _assignments jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _count    int;
  _replicas int;
  _reason   pg_catalog.text;
BEGIN
  SELECT t.partition_count, t.replication_factor INTO _count, _replicas FROM topic_definitions t WHERE t.name = _topic;
  IF NOT FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  ELSIF _partitions <= _count THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object(
      'topic', _topic, 'reason', format('topic already has %s partitions', _count)));
  END IF;
  SELECT CASE WHEN count(*) <> _partitions - _count THEN
                format('%s assignments were given for %s new partitions', count(*), _partitions - _count)
              WHEN bool_or(jsonb_array_length(a.value) <> _replicas) THEN
                format('each new partition must have %s replicas', _replicas) END
    INTO _reason FROM jsonb_each(_assignments) a HAVING _assignments IS NOT NULL;
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object('topic', _topic, 'field', 'assignments', 'reason', _reason));
  END IF;
  PERFORM save_topic(_topic, 'alter', jsonb_build_object('partitions', _partitions), _defaults => _defaults,
                     _assignments => _assignments, _validate_only => _validate_only);
END
$$;
