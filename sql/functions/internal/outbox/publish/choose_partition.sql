-- choose_partition: returns _partition if it is given, otherwise the partition that the topic's partitioner selects.
--
-- Without a key, or with round_robin, the choice is random. murmur2 hashes an empty key, as Kafka's Java producer does;
-- hash_key follows CRS2 and treats it as no key.
CREATE OR REPLACE FUNCTION pgcursus_internal.choose_partition(
  _partitioner text, _partition_count int, _partition int, _key bytea)
RETURNS int
LANGUAGE sql VOLATILE
AS $$
  SELECT coalesce(_partition,
                  CASE WHEN _partitioner = 'hash_key' AND _key <> '' THEN pgcursus_internal.partition_of_key(_key, _partition_count)
                       WHEN _partitioner = 'murmur2' THEN (pgcursus_internal.murmur2(_key) % _partition_count)::int END,
                  floor(random() * _partition_count)::int)
$$;
