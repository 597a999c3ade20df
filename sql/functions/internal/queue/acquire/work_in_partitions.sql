-- work_in_partitions: returns queue_work() for a list of partitions, without those that no longer belong to a topic.
--
-- Arguments: _log_ids, _partitions  parallel arrays; _policy  from queue_policy().
-- Tables:    topic_definitions (read), and as queue_work().
CREATE OR REPLACE FUNCTION pgcursus_internal.work_in_partitions(
  _group_id bigint, _log_ids bigint[], _partitions int[], _policy pgcursus_internal.queue_settings)
RETURNS pgcursus_internal.partition_work[]
LANGUAGE plpgsql VOLATILE
AS $$
DECLARE
  _now CONSTANT timestamptz := clock_timestamp();
BEGIN
  RETURN ARRAY(SELECT w
                 FROM unnest(_log_ids, _partitions) AS p (log_id, partition)
                 JOIN topic_definitions t ON t.log_id = p.log_id AND p.partition BETWEEN 0 AND t.partition_count - 1
                CROSS JOIN LATERAL queue_work(_group_id, p.log_id, p.partition, _policy, _now) w);
END
$$;
