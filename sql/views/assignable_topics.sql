-- assignable_topics: the topics whose partitions a consumer group (KIP-848) can assign.
--
-- Internal. It includes __consumer_offsets, which has no log and cannot be fetched, so that a member that subscribes to it
-- gets an error instead of waiting forever. Its log ID is the one in broker/protocol/kafka/internal_topics.c.
CREATE OR REPLACE VIEW pgcursus_internal.assignable_topics AS
SELECT t.name, t.log_id, t.partition_count FROM pgcursus_internal.topic_definitions t
 UNION ALL
SELECT '__consumer_offsets', 4294967295, 1;
