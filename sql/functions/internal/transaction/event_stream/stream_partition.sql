-- stream_partition: the partition of an aggregate's stream. An existing stream stays in its partition.
--
-- Tables:    stream_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.stream_partition(_topic pgcursus_internal.topic_definitions, _key bytea)
RETURNS int
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN coalesce(
    (SELECT v.partition
       FROM stream_versions v
      WHERE v.log_id = _topic.log_id AND v.stream_key = short_key(_key)
      ORDER BY v.version DESC
      LIMIT 1),
    CASE _topic.partitioner WHEN 'murmur2' THEN (murmur2(_key) % _topic.partition_count)::int
                            ELSE partition_of_key(_key, _topic.partition_count) END);
END
$$;
