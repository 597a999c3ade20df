-- choose_partition: where a record goes that names no partition.
--
-- Arguments: _partitioner, _partition_count  the topic's;
--            _partition  what the caller asked for, or NULL;
--            _key.
-- Returns:   _partition; else, with the partitioner hash_key or murmur2 and a key, where the nodes put it; else any.
--            murmur2 hashes an empty key, as Kafka's Java producer does; hash_key follows CRS2 and treats it as none.
-- Errors:    none.
-- Tables:    none.
CREATE OR REPLACE FUNCTION pgcursus.choose_partition(
  _partitioner text, _partition_count int, _partition int, _key bytea)
RETURNS int
LANGUAGE sql VOLATILE
AS $$
  SELECT coalesce(_partition,
                  CASE WHEN _partitioner = 'hash_key' AND _key <> '' THEN pgcursus.partition_of_key(_key, _partition_count)
                       WHEN _partitioner = 'murmur2' THEN (pgcursus.murmur2(_key) % _partition_count)::int END,
                  floor(random() * _partition_count)::int)
$$;
