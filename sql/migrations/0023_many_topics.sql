-- Costs that do not grow with the number of leases, or with a function call for each topic.

-- For acquire_records(). With IS NOT NULL as the condition, plans made for an empty table could use this index for
-- queries that need the primary key.
CREATE INDEX queue_deliveries_leased
    ON pgcursus_internal.queue_deliveries (log_id, partition, group_id, leased_until)
 WHERE isfinite(leased_until);

-- These get other arguments or another result.
DROP FUNCTION IF EXISTS pgcursus_internal.list_topics, pgcursus_internal.roll_time;
