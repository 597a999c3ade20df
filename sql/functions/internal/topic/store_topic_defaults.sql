-- store_topic_defaults: records a starting broker's defaults for topics, so that the SQL API uses them too.
--
-- Arguments: _defaults  an object with the columns of topic_defaults.
-- Tables:    topic_defaults (written).
CREATE OR REPLACE FUNCTION pgcursus_internal.store_topic_defaults(_defaults jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  UPDATE topic_defaults d
     SET (partitions, replication_factor, cleanup_policy, max_batch_bytes) =
         (n.partitions, n.replication_factor, n.cleanup_policy, n.max_batch_bytes)
    FROM jsonb_populate_record(NULL::topic_defaults, _defaults) n
   WHERE (d.partitions, d.replication_factor, d.cleanup_policy, d.max_batch_bytes) IS DISTINCT FROM
         (n.partitions, n.replication_factor, n.cleanup_policy, n.max_batch_bytes);
END
$$;
