-- assignable_topics: the topics whose partitions a Kafka consumer can be assigned, and commit offsets for.
--
-- Internal. It includes __consumer_offsets, which is always empty and has no log. Its log ID is the one in
-- broker/protocol/kafka/internal_topics.c.
CREATE OR REPLACE VIEW pgcursus_internal.assignable_topics AS
SELECT t.name, t.log_id, t.partition_count FROM pgcursus_internal.topic_definitions t
 UNION ALL
SELECT '__consumer_offsets', 4294967295, 1;
