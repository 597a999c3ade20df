-- lost_queue_position: describes a start offset that a queue has lost, or returns NULL.
--
-- Tables:    lost_offsets (read).
--
-- The loss stands until configure_queue() or a reset accepts it, even if a share consumer has meanwhile started again, as
-- it does in Kafka.
CREATE OR REPLACE FUNCTION pgcursus_internal.lost_queue_position(_group text, _log_ids bigint[])
RETURNS text
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT format('queue "%s" cannot continue in partition %s of topic "%s": its start offset %s was deleted at %s',
                        _group, l.partition, topic_of_log(l.log_id), l.next_offset, date_trunc('second', l.lost_at))
            FROM lost_offsets l
           WHERE l.group_name = _group AND l.log_id = ANY (_log_ids)
           LIMIT 1);
END
$$;
