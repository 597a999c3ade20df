-- The leader epoch with which truncate_topic() began the partition's log; 0 if the topic was never truncated. All earlier
-- epochs ended at offset 0, and no record of this log has an earlier one.
ALTER TABLE pgcursus.partition_states ADD COLUMN first_epoch int NOT NULL DEFAULT 0;

-- It returns one more column.
DROP FUNCTION IF EXISTS pgcursus.partition_tail(bigint, int);
