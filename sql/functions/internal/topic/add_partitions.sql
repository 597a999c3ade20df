-- add_partitions: increases a topic's partition count.
--
-- Arguments: _topic; _partitions  the new count; _validate_only  check the request but change nothing;
--            _max_partitions_per_topic, _max_partitions  the broker's limits.
-- Returns:   nothing.
-- Errors:    PC001 topic_not_found {topic}, topic_rejected {topic, reason}, and as upsert_topic().
-- Tables:    as upsert_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.add_partitions(
  _topic text, _partitions int, _validate_only boolean, _max_partitions_per_topic bigint, _max_partitions bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _count int;
BEGIN
  SELECT t.partition_count INTO _count FROM topic_definitions t WHERE t.name = _topic;
  IF NOT FOUND THEN
    PERFORM raise_error('topic_not_found', jsonb_build_object('topic', _topic));
  ELSIF _partitions <= _count THEN
    PERFORM raise_error('topic_rejected', jsonb_build_object(
      'topic', _topic, 'reason', format('topic already has %s partitions', _count)));
  END IF;
  BEGIN
    PERFORM FROM upsert_topic(_topic, _partitions, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
                              NULL, 1, 'delete', 9223372036854775807, _max_partitions_per_topic, _max_partitions);
    IF _validate_only THEN
      RAISE EXCEPTION USING ERRCODE = 'PC003';  -- rolls back the block
    END IF;
  EXCEPTION WHEN SQLSTATE 'PC003' THEN
    NULL;
  END;
END
$$;
