-- store_broker_limits: records the limits in a starting broker's settings, for the whole cluster.
--
-- Arguments: _limits  an object with the columns of broker_limits.
-- Tables:    broker_limits (written).
--
-- It does not wait for the standbys, so that a broker can start while one is missing.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_broker_limits(_limits jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  PERFORM set_config('synchronous_commit', 'local', true);
  UPDATE broker_limits l
     SET (max_topics, max_partitions, max_groups_per_principal, max_group_members, max_transactional_ids_per_principal,
          max_subjects_per_principal, max_topics_per_principal) =
         (SELECT n.max_topics, n.max_partitions, n.max_groups_per_principal, n.max_group_members,
                 n.max_transactional_ids_per_principal, n.max_subjects_per_principal, n.max_topics_per_principal
            FROM jsonb_populate_record(l, _limits) n)
   WHERE NOT to_jsonb(l) @> _limits;
END
$$;
