-- store_broker_limits: records a starting broker's limits, and applies the strictest ones of all running brokers.
--
-- Arguments: _limits  an object with the columns of broker_limits.
-- Tables:    broker_limits, configured_limits (written), broker_registrations (read).
--
-- A misconfigured broker therefore cannot lift the limits of the others. A broker that has not registered yet counts as
-- running for a minute. The call does not wait for the standbys, so that a broker can start while one is missing.
CREATE OR REPLACE FUNCTION pgcursus_internal.store_broker_limits(_broker_id text, _limits jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _current   pgcursus_internal.broker_limits;
  _strictest pg_catalog.jsonb;
  _changed   pg_catalog.jsonb;
BEGIN
  PERFORM set_config('synchronous_commit', 'local', true);
  SELECT l.* INTO _current FROM broker_limits l FOR UPDATE;
  DELETE FROM configured_limits c
   WHERE c.broker_id = _broker_id
      OR NOT coalesce((SELECT n.lock_key = ANY (live_broker_keys()) FROM broker_registrations n WHERE n.broker_id = c.broker_id),
                      c.stored_at > clock_timestamp() - interval '1 minute');
  INSERT INTO configured_limits (broker_id, limits) VALUES (_broker_id, _limits);
  SELECT jsonb_object_agg(s.key, s.value) INTO _strictest
    FROM (SELECT e.key, coalesce(min(nullif(e.value::bigint, 0)), 0) AS value
            FROM configured_limits c, jsonb_each(c.limits) e
           GROUP BY e.key) s;
  IF (SELECT count(DISTINCT c.limits -> 'max_storage_bytes') FROM configured_limits c) > 1 THEN
    RAISE WARNING 'brokers have different values of max_storage_bytes: this one has %, and % applies to all',
      _limits -> 'max_storage_bytes', _strictest -> 'max_storage_bytes';
  END IF;
  _changed := changed_fields(to_jsonb(_current), to_jsonb(jsonb_populate_record(_current, _strictest)));
  IF _changed <> '{}' THEN
    UPDATE broker_limits l
       SET (max_storage_bytes,
            max_topics, max_partitions, max_groups_per_principal, max_group_members, max_transactional_ids_per_principal,
            max_delayed_records_per_topic, max_subjects_per_principal, max_subject_versions, max_topics_per_principal,
            max_schedules) =
           (SELECT n.max_storage_bytes,
                   n.max_topics, n.max_partitions, n.max_groups_per_principal, n.max_group_members,
                   n.max_transactional_ids_per_principal, n.max_delayed_records_per_topic, n.max_subjects_per_principal,
                   n.max_subject_versions, n.max_topics_per_principal, n.max_schedules
              FROM jsonb_populate_record(l, _changed) n);
    PERFORM setval('storage_over_limit', 0)  -- a raised limit applies at once, a lowered one at the next measurement
       FROM broker_limits l
      WHERE l.max_storage_bytes = 0 OR l.max_storage_bytes >= pg_sequence_last_value('storage_used');
    PERFORM audit('set_limits', 'cluster', _broker_id, _changed);
  END IF;
END
$$;
