-- remote_storage_stats: returns the state of tiered storage, for metrics and warnings.
--
-- Returns:   overdue_deletions  the objects whose deletion delay has ended;
--            foreign_reason     why a live broker may only read its store, or NULL;
--            broker_stores      the live brokers' stores as text, if they differ or a necessary one is missing, or else NULL;
--            holder, held_topic  the group or queue that has kept the oldest uploaded segment in PostgreSQL for over ten
--                               minutes beyond its topic's local limits, or NULL.
-- Tables:    remote_store, remote_objects, broker_registrations, topic_definitions, partition_states, cleaner_states,
--            log_segments (read), and as local_readers().
CREATE OR REPLACE FUNCTION pgcursus_internal.remote_storage_stats(
  OUT overdue_deletions bigint, OUT foreign_reason text, OUT broker_stores text, OUT holder text,
  OUT held_topic text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _has_topics CONSTANT boolean := EXISTS (SELECT FROM topic_definitions t WHERE t.is_tiered);
  _before     CONSTANT pg_catalog.timestamptz := now() - interval '10 minutes';
  _urls       pg_catalog.text[];
BEGIN
  overdue_deletions := 0;
  IF NOT _has_topics AND NOT EXISTS (SELECT FROM remote_store) THEN
    RETURN;
  END IF;
  overdue_deletions := (SELECT count(*) FROM remote_objects o WHERE o.retired_at <= (SELECT deletion_horizon()));

  _urls := array_remove(live_remote_storage_urls(), NULL);
  foreign_reason := (SELECT format('%s (broker %s)', n.remote_storage_problem, n.broker_id)
                       FROM broker_registrations n
                      WHERE n.remote_storage_problem IS NOT NULL AND n.lock_key = ANY (live_broker_keys())
                      ORDER BY n.broker_id
                      LIMIT 1);
  broker_stores := (SELECT string_agg(format('%s has %s', n.broker_id, coalesce(n.remote_storage_url, 'none')), ', '
                                      ORDER BY n.broker_id)
                      FROM broker_registrations n
                      JOIN unnest(live_broker_keys()) AS k (lock_key) USING (lock_key)
                    HAVING cardinality(_urls) > 1 OR (_has_topics AND bool_or(n.remote_storage_url IS NULL)));

  SELECT g.name, t.name INTO holder, held_topic
    FROM topic_definitions t
   CROSS JOIN LATERAL local_retention_rules(t) r
    JOIN partition_states p USING (log_id)
    JOIN cleaner_states u USING (log_id, partition)
   CROSS JOIN LATERAL (
      SELECT c.* FROM log_segments c
       WHERE c.log_id = p.log_id AND c.partition = p.partition AND c.base_offset >= p.earliest_offset
       ORDER BY c.base_offset
       LIMIT 1) s
   CROSS JOIN LATERAL (
      SELECT l.name
        FROM local_readers(p.log_id, p.partition, p.earliest_offset, s.end_offset) l
       WHERE s.end_offset <= p.remote_end_offset AND s.last_appended_at < _before
         AND (s.last_appended_at + bounded_interval(s.timestamp_lead_ms) + r.period < _before
              OR u.closed_bytes + u.active_bytes - s.byte_count >= r.size_limit)
       ORDER BY l.first_offset
       LIMIT 1) g
   WHERE p.remote_end_offset > p.earliest_offset
   ORDER BY s.last_appended_at
   LIMIT 1;
END
$$;
