-- add_partitions: increases a topic's partition count.
--
-- Arguments: _topic; _partitions  the new count; _validate_only  check the request but change nothing;
--            _max_partitions_per_topic, _max_partitions  the broker's limits;
--            _assignments  as in assign_replicas(), for the new partitions; or NULL.
-- Returns:   nothing.
-- Errors:    PC001 topic_not_found {topic}, topic_rejected {topic, reason}, and as upsert_topic().
-- Tables:    as upsert_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.add_partitions(
  _topic text, _partitions int, _validate_only boolean, _max_partitions_per_topic bigint, _max_partitions bigint,
  _assignments jsonb DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _count    int;
  _replicas int;
  _reason   text;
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
  BEGIN
    PERFORM FROM upsert_topic(_topic, _partitions, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
                              NULL, 1, 'delete', 9223372036854775807, _max_partitions_per_topic, _max_partitions);
    IF _assignments IS NOT NULL THEN
      PERFORM assign_replicas(_topic, _assignments);
    END IF;
    IF _validate_only THEN
      RAISE EXCEPTION USING ERRCODE = 'PC003';  -- rolls back the block
    END IF;
  EXCEPTION WHEN SQLSTATE 'PC003' THEN
    NULL;
  END;
END
$$;
