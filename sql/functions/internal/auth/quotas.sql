-- Client quotas, and the limits on the objects that a principal may create.
--
-- Problem
--   One client must not exhaust the cluster with groups, transactional IDs, subjects or topics. Brokers cannot count
--   those objects locally, and two transactions that each count and then insert could both take the last place. Brokers
--   may also be configured with different limits.
--
-- Design
--   store_client_quota() writes client_quotas. Brokers enforce the rates in that table themselves, from
--   list_client_quotas() and quota_config(). store_broker_limits() records a starting broker's settings, and applies
--   the strictest ones of all running brokers to broker_limits.
--
--   The limits on objects are enforced here. principal_limit() chooses between the user's quota, the default quota and
--   the brokers' setting. charge_principal() counts the objects whose column created_by names the user of
--   current_client(). check_group_size() and check_subject_size() limit the size of one object. See
--   docs/operations/sizing.md.
--
-- Invariants
--   * charge_principal() updates a row of limit_locks before it counts, so the creations of one principal are
--     serialized while a limit applies.
--   * SQL sessions and unauthenticated clients have no user, so charge_principal() does not limit them.
--   * In broker_limits, 0 means no limit. In client_quotas, 0 is a limit and NULL means unset (principal_limit()).
--   * store_client_quota() keeps no row without a value.

-- charge_principal: checks that the client may create one more object. Call it just before setting its created_by.
--
-- Arguments: _limit  max_groups, max_transactional_ids, max_subjects, or max_topics, which includes buckets and object
--              stores;
--            _object  the new object, for the message.
-- Returns:   the value for the object's column created_by: the user of current_client().
-- Errors:    PC001 limit_exceeded {limit, maximum, reason}; serialization_failure.
-- Tables:    limit_locks (written), group_definitions, srwv_transactions, subject_settings,
--            topic_definitions, kv_buckets, object_stores (read), and as principal_limit() and transactional_id_count().
--
-- Deleting or expiring an object releases it.
CREATE OR REPLACE FUNCTION pgcursus_internal.charge_principal(_limit text, _object text)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _principal CONSTANT text := current_client() ->> 'user';
  _maximum   CONSTANT bigint := CASE WHEN _principal IS NOT NULL THEN principal_limit(_principal, _limit) END;
  _used      bigint;
BEGIN
  IF _maximum IS NULL THEN
    RETURN _principal;
  END IF;
  -- An update, unlike a lock, also makes a transaction fail whose snapshot lacks the previous holder's object.
  UPDATE limit_locks l SET slot = l.slot WHERE l.slot = hashtext(_limit || _principal) & 255;
  CASE _limit
    WHEN 'max_groups' THEN
      _used := (SELECT count(*) FROM group_definitions g WHERE g.created_by = _principal AND g.registered);
    WHEN 'max_transactional_ids' THEN
      _used := transactional_id_count(_principal)
               + (SELECT count(*)
                    FROM srwv_transactions t
                   WHERE t.created_by = _principal AND t.state = 'open' AND t.deadline > clock_timestamp());
    WHEN 'max_subjects' THEN
      _used := (SELECT count(*) FROM subject_settings s WHERE s.created_by = _principal);
    WHEN 'max_topics' THEN
      _used := (SELECT count(*) FROM topic_definitions t WHERE t.created_by = _principal)
               + (SELECT count(*) FROM kv_buckets b WHERE b.created_by = _principal)
               + (SELECT count(*) FROM object_stores s WHERE s.created_by = _principal);
  END CASE;
  IF _used >= _maximum THEN
    PERFORM raise_error('limit_exceeded', jsonb_build_object(
      'limit', _limit, 'maximum', _maximum,
      'reason', format('cannot create %s: principal "%s" has reached its quota %s (%s); raise that quota, or its default, the '
                       'broker setting %s_per_principal', _object, _principal, _limit, _maximum, _limit)));
  END IF;
  RETURN _principal;
END
$$;

-- charge_subject: charges the client for a subject that has just come into use, or releases one that no longer is.
--
-- Errors:    as charge_principal().
-- Tables:    subject_settings (written), subject_versions (read), and as charge_principal().
--
-- A subject is in use while it has settings or versions, including soft-deleted ones. The caller holds the registry's
-- lock and has made its change. The rows of the 10,000 subjects that were released last stay, so that their revisions keep
-- increasing.
CREATE OR REPLACE FUNCTION pgcursus_internal.charge_subject(_subject text)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _is_used    boolean;
  _created_by text;
BEGIN
  SELECT s.compatibility IS NOT NULL OR s.mode IS NOT NULL OR s.normalizes IS NOT NULL OR s.validates IS NOT NULL
         OR EXISTS (SELECT FROM subject_versions v WHERE v.subject = _subject), s.created_by
    INTO _is_used, _created_by
    FROM subject_settings s
   WHERE s.subject = _subject AND s.subject <> '';
  IF NOT _is_used THEN
    UPDATE subject_settings s SET created_by = NULL, released_at = clock_timestamp() WHERE s.subject = _subject;
    DELETE FROM subject_settings s
     WHERE s.subject = ANY (ARRAY(SELECT o.subject FROM subject_settings o WHERE o.released_at IS NOT NULL
                                   ORDER BY o.released_at DESC OFFSET 10000));
  ELSIF _is_used AND _created_by IS NULL THEN
    _created_by := coalesce(charge_principal('max_subjects', format('subject "%s"', _subject)), '');
    UPDATE subject_settings s SET created_by = _created_by, released_at = NULL WHERE s.subject = _subject;
  END IF;
END
$$;

-- check_group_size: checks that a locked group has room for one more member, by the limit of the joining client.
--
-- Errors:    PC001 group_full {limit, maximum, reason}.
-- Tables:    group_members (read), and as principal_limit().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_group_size(_group pgcursus_internal.group_definitions)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _maximum CONSTANT bigint := principal_limit(current_client() ->> 'user', 'max_group_members');
BEGIN
  IF (SELECT count(*) FROM group_members m WHERE m.group_id = _group.group_id) >= _maximum THEN
    PERFORM raise_error('group_full', jsonb_build_object(
      'limit', 'max_group_members', 'maximum', _maximum,
      'reason', format('cannot join group "%s": it has reached max_group_members (%s)', _group.name, _maximum)));
  END IF;
END
$$;

-- check_subject_size: checks that a subject, to which a version has just been added, is within max_subject_versions.
--
-- Errors:    PC001 limit_exceeded {limit, maximum, reason}.
-- Tables:    broker_limits, subject_versions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.check_subject_size(_subject text)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _maximum CONSTANT bigint := (SELECT nullif(l.max_subject_versions, 0) FROM broker_limits l);
BEGIN
  IF (SELECT count(*) FROM subject_versions v WHERE v.subject = _subject) > _maximum THEN
    PERFORM raise_error('limit_exceeded', jsonb_build_object(
      'limit', 'max_subject_versions', 'maximum', _maximum,
      'reason', format('cannot add a version to subject "%s": it has reached max_subject_versions (%s)', _subject, _maximum)));
  END IF;
END
$$;

-- transactional_id_count: returns the number of unexpired transactional ids.
--
-- Arguments: _principal  their creator; empty: those of the whole cluster.
-- Tables:    transactional_id_counts (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.transactional_id_count(_principal text)
RETURNS bigint
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT coalesce(sum(newest.id_count), 0)::bigint
            FROM generate_series(0, 7) AS s (slot)
           CROSS JOIN LATERAL (
              SELECT c.id_count
                FROM transactional_id_counts c
               WHERE c.principal = _principal AND c.slot = s.slot
               ORDER BY c.version DESC
               LIMIT 1) newest);
END
$$;

-- set_client_quota_as: implements set_client_quota() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.set_client_quota_as(
  _ticket text, principal text, client_id text, rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.set_client_quota');
  PERFORM store_client_quota(principal, client_id, rates);
END
$$;

-- set_quota_config_as: implements set_quota_config() for the role that _ticket proves; see authorize_administrator().
CREATE OR REPLACE FUNCTION pgcursus_internal.set_quota_config_as(_ticket text, enforces boolean, rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
  PERFORM authorize_administrator(_ticket, 'pgcursus.set_quota_config');
  PERFORM check_initial_rows();
  UPDATE cluster_settings s SET enforces_quotas = enforces WHERE s.enforces_quotas <> enforces;
  IF FOUND THEN
    PERFORM audit('set_quota_config', 'cluster', NULL, jsonb_build_object('enforces_quotas', enforces));
  END IF;
  PERFORM store_client_quota('*', '', rates);
END
$$;

-- list_client_quotas: lists all client quotas, ordered by principal and client ID.
--
-- Tables:    client_quotas (read).
--
-- Brokers cache the result and reload it on a `quotas` notification.
CREATE OR REPLACE FUNCTION pgcursus_internal.list_client_quotas()
RETURNS TABLE (principal text, client_id text, producer_byte_rate bigint, consumer_byte_rate bigint, request_rate bigint,
               max_groups bigint, max_group_members bigint, max_transactional_ids bigint, max_subjects bigint, max_topics bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT q.principal, q.client_id, q.producer_byte_rate, q.consumer_byte_rate, q.request_rate,
         q.max_groups, q.max_group_members, q.max_transactional_ids, q.max_subjects, q.max_topics
    FROM client_quotas q
   ORDER BY q.principal, q.client_id
$$;

-- quota_config: returns whether quotas are enforced, and the default rates (NULL: unlimited).
--
-- Tables:    cluster_settings, client_quotas (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.quota_config()
RETURNS TABLE (is_enforced boolean, producer_byte_rate bigint, consumer_byte_rate bigint, request_rate bigint)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT s.enforces_quotas, q.producer_byte_rate, q.consumer_byte_rate, q.request_rate
    FROM cluster_settings s
    LEFT JOIN client_quotas q ON q.principal = '*' AND q.client_id = ''
$$;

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
            max_schedules, storage_copies) =
           (SELECT n.max_storage_bytes,
                   n.max_topics, n.max_partitions, n.max_groups_per_principal, n.max_group_members,
                   n.max_transactional_ids_per_principal, n.max_delayed_records_per_topic, n.max_subjects_per_principal,
                   n.max_subject_versions, n.max_topics_per_principal, n.max_schedules, n.storage_copies
              FROM jsonb_populate_record(l, _changed) n);
    PERFORM setval('storage_over_limit', 0)  -- a raised limit applies at once, a lowered one at the next measurement
       FROM broker_limits l
      WHERE l.max_storage_bytes = 0 OR l.max_storage_bytes >= pg_sequence_last_value('storage_used');
    PERFORM audit('set_limits', 'cluster', _broker_id, _changed);
  END IF;
END
$$;

-- principal_limit (private): returns a principal's limit: its own quota, else the default user's, else the brokers' setting.
--
-- Arguments: _limit  a column of client_quotas: max_groups, max_group_members, max_transactional_ids, max_subjects or
--              max_topics.
-- Returns:   NULL if there is no limit, or if quotas are suspended.
-- Tables:    client_quotas, broker_limits, cluster_settings (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.principal_limit(_principal text, _limit text)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _setting CONSTANT text := CASE _limit WHEN 'max_group_members' THEN _limit ELSE _limit || '_per_principal' END;
BEGIN
  IF NOT (SELECT s.enforces_quotas FROM cluster_settings s) THEN
    RETURN NULL;
  END IF;
  RETURN coalesce((SELECT (to_jsonb(q) ->> _limit)::bigint
                     FROM client_quotas q
                    WHERE q.principal IN (_principal, '*') AND q.client_id = '' AND to_jsonb(q) ->> _limit IS NOT NULL
                    ORDER BY q.principal = '*'
                    LIMIT 1),
                  (SELECT nullif((to_jsonb(l) ->> _setting)::bigint, 0) FROM broker_limits l));
END
$$;

-- store_client_quota (private): makes and audits the change of set_client_quota().
-- Tables:    client_quotas (written), and as audit().
CREATE OR REPLACE FUNCTION pgcursus_internal.store_client_quota(_principal text, _client_id text, _rates jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
AS $$
#print_strict_params off
DECLARE
  _quota   client_quotas;
  _unknown text;
BEGIN
  SELECT min(k.key) INTO _unknown
    FROM jsonb_object_keys(_rates) AS k (key)
   WHERE NOT to_jsonb(jsonb_populate_record(_quota, '{}')) - '{principal,client_id}'::text[] ? k.key;
  IF _unknown IS NOT NULL THEN
    RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = format('unknown quota "%s"', _unknown);
  END IF;
  LOCK TABLE client_quotas IN SHARE ROW EXCLUSIVE MODE;  -- the row may not exist, and a change replaces it
  SELECT q.* INTO _quota FROM client_quotas q WHERE q.principal = _principal AND q.client_id = _client_id;
  _quota.principal := _principal;
  _quota.client_id := _client_id;
  _quota := jsonb_populate_record(_quota, _rates);
  DELETE FROM client_quotas q WHERE q.principal = _quota.principal AND q.client_id = _quota.client_id;
  IF jsonb_strip_nulls(to_jsonb(_quota)) - '{principal,client_id}'::text[] <> '{}' THEN
    IF _principal LIKE 'role:%' THEN
      RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'quotas do not apply to database roles';
    END IF;
    INSERT INTO client_quotas VALUES (_quota.*)
        ON CONFLICT DO NOTHING;  -- only a stale snapshot can conflict, and it gets serialization_failure
  END IF;
  PERFORM audit('set_quota', 'quota', _quota.principal, to_jsonb(_quota) - 'principal');
  PERFORM notify_brokers('control', 'quotas');
EXCEPTION WHEN check_violation OR not_null_violation THEN
  RAISE EXCEPTION USING ERRCODE = 'check_violation',
    MESSAGE = format('invalid quota %s for user %L and client ID %L', _rates, _principal, _client_id),
    HINT = 'Name a user, a client ID or both, in at most 1000 bytes each. Rates must be positive. '
           'The max_* limits must not be negative, and cannot have a client ID.';
END
$$;
