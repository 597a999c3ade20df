-- redelivery_limit: returns the maximum size of a delivery that contains a failed record; NULL: no limit.
--
-- Arguments: _delivery_count, _batch_size  as in queue_deliveries; _policy  of the delivery.
--
-- A worker that crashes fails all its records, so only a record's own failure may dead-letter it. Like Kafka's share
-- groups, a queue halves the batch from the fourth delivery on, and makes the last delivery alone. A concurrent worker
-- does that itself; see isolate().
CREATE OR REPLACE FUNCTION pgcursus_internal.redelivery_limit(
  _delivery_count int, _batch_size bigint, _policy pgcursus_internal.queue_settings)
RETURNS bigint
LANGUAGE sql IMMUTABLE
AS $$
  SELECT CASE WHEN _policy.is_concurrent THEN NULL
              WHEN _delivery_count = 0 THEN NULL  -- just redriven
              WHEN _delivery_count + 1 >= _policy.max_attempts THEN 1
              WHEN _delivery_count >= 3 THEN greatest(_batch_size / 2, 1) END
$$;
