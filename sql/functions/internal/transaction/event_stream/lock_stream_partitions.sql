-- lock_stream_partitions: implements lock_streams() for keys that are already bytea.
--
-- Errors:    as lock_streams().
-- Tables:    as lock_streams().
CREATE OR REPLACE FUNCTION pgcursus_internal.lock_stream_partitions(_ticket text, _topic_name text, _keys bytea[])
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
DECLARE
  _topic     pgcursus_internal.topic_definitions;
  _partition int;
BEGIN
  PERFORM FROM batch_storage_guard;
  _topic := writable_topic(verified_caller(_ticket), _topic_name, NULL);
  FOR _partition IN SELECT DISTINCT stream_partition(_topic, k.key) FROM unnest(_keys) AS k (key) WHERE k.key IS NOT NULL ORDER BY 1 LOOP
    PERFORM lock_partition(_topic.log_id, _partition);
  END LOOP;
END
$$;
