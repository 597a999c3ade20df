-- lock_streams: locks the partitions of several aggregates until the transaction ends, in the global lock order.
--
-- Arguments: topic; keys  the aggregates, of any type, as in append_stream().
-- Returns:   nothing.
-- Example:   SELECT pgcursus.lock_streams('orders', ARRAY['order-7', 'order-8']);
-- Errors:    undefined_object and insufficient_privilege as in publish().
-- Tables:    topic_definitions, stream_versions (read).
--
-- Call it before append_stream() in a transaction that appends to several aggregates. Different aggregates share
-- partitions, so two such transactions can otherwise deadlock, in whatever order of keys they append.
CREATE OR REPLACE FUNCTION pgcursus.lock_streams(topic text, keys anyarray)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET debug_print_plan = off
AS $$
BEGIN
  PERFORM pgcursus_internal.lock_stream_partitions(
    pgcursus_internal.caller_ticket(), topic, pgcursus_internal.bytes_of_each(keys));
END
$$;
