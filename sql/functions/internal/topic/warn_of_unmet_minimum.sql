-- warn_of_unmet_minimum: raises a warning if acks=all requires fewer copies than a topic's min.insync.replicas.
--
-- The warning has SQLSTATE 01PC1, which brokers write to their log.
CREATE OR REPLACE FUNCTION pgcursus_internal.warn_of_unmet_minimum(_topic pgcursus_internal.topic_definitions)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _required CONSTANT int := required_replicas(_topic.min_in_sync_replicas, _topic.replication_factor, 1);
BEGIN
  IF NOT _topic.has_strict_minimum AND _required < _topic.min_in_sync_replicas THEN
    RAISE WARNING 'topic "%" has min.insync.replicas=%, but acks=all requires only %: %', _topic.name,
      _topic.min_in_sync_replicas, _required,
      CASE WHEN has_synchronous_standbys() THEN 'that is its replication factor'
           ELSE 'PostgreSQL has no synchronous standby' END
      USING ERRCODE = '01PC1';
  END IF;
END
$$;
