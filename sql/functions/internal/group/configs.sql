-- Group configs: their definitions, validation and storage.
--
-- Problem
--   Clients set configs such as session timeouts and a queue's lease by group name, possibly before the group exists. A
--   change must not wait for the workers of a queue, which hold the group's lock for whole transactions.
--
-- Design
--   group_config_rules() defines every config with its type, default and valid values. set_group_configs() merges a
--   change into the group's row of group_configs, validates the result with group_configs_error(), and notifies the
--   brokers. It takes an advisory lock of its own instead of the group's.
--
--   group_config() reads one value. queue_policy() returns all settings of a queue as one row, and can be inlined.
--
-- Invariants
--   * group_configs has only known names and valid values, because set_group_configs() checks the merged object before
--     it stores it. Readers cast the values without a further check.
--   * A row of group_configs has only the configs that were set. Defaults are applied when it is read.
--   * queue_policy() turns windows off for a queue with any config that it does not list, so take() cannot bypass a new
--     config.

-- set_group_configs: validates and stores the configs of a group, which need not exist yet.
--
-- Arguments: _configs  an object with the names of group_config_rules(); null restores a default;
--            _replaces  omitted configs revert to their defaults; _validate_only  store nothing.
-- Returns:   NULL, or the reason why nothing was changed.
-- Tables:    group_configs (written), group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.set_group_configs(
  _group text, _configs jsonb, _replaces boolean, _validate_only boolean)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
#print_strict_params off
DECLARE
  _max_unused CONSTANT int := 10000;  -- configured groups that do not exist
  _old        pg_catalog.jsonb;
  _stored     pg_catalog.jsonb;
  _reason     pg_catalog.text;
BEGIN
  SELECT format('unsupported group config "%s"', left(k.name, 100)) INTO _reason
    FROM jsonb_object_keys(_configs) AS k (name)
   WHERE k.name NOT IN (SELECT r.name FROM group_config_rules() r);
  IF FOUND THEN
    RETURN _reason;
  END IF;
  -- The lock of a key that no group has serializes the changes without waiting for workers.
  PERFORM pg_advisory_xact_lock(group_lock_key('configs of ' || _group));
  SELECT c.configs INTO _old FROM group_configs c WHERE c.group_name = _group;
  IF NOT FOUND AND (SELECT count(*) >= _max_unused
                      FROM group_configs c
                     WHERE NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = c.group_name AND g.registered)) THEN
    RETURN format('cannot configure group "%s": %s groups that do not exist have configs', _group, _max_unused);
  END IF;
  SELECT jsonb_object_agg(c.key, c.value) INTO _stored
    FROM jsonb_each_text(CASE WHEN _replaces OR _old IS NULL THEN _configs ELSE _old || _configs END) c
   WHERE c.value IS NOT NULL;
  _reason := group_configs_error(_stored);
  IF _reason IS NOT NULL OR _validate_only THEN
    RETURN _reason;
  END IF;

  DELETE FROM group_configs c WHERE c.group_name = _group;
  IF _stored IS NOT NULL THEN
    INSERT INTO group_configs VALUES (_group, _stored)
        ON CONFLICT DO NOTHING;  -- only a stale snapshot can conflict, and it gets serialization_failure
  END IF;
  PERFORM notify_brokers('control', 'group ' || _group);  -- brokers cache heartbeat intervals
  PERFORM audit('alter_group_configs', 'group', _group, _configs) WHERE _stored IS DISTINCT FROM _old;
  RETURN NULL;
END
$$;

-- group_config: returns the value of a group's config, or its default. The group need not exist.
--
-- Returns:   text that can be cast to the config's type; see group_config_rules().
-- Tables:    group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.group_config(_group text, _name text)
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
BEGIN
  RETURN coalesce((SELECT btrim(c.configs ->> _name) FROM group_configs c WHERE c.group_name = _group),
                  (SELECT r.initial FROM group_config_rules() r WHERE r.name = _name));
END
$$;

-- queue_policy: returns a queue's settings with their defaults, as one row, even if the queue does not exist.
--
-- Returns:   from_end and backoff_ms are NULL unless they are set, because their defaults differ between SQL workers and
--            share consumers. from_age, history_ms and the limits are NULL if they do not apply. uses_windows
--            is false if the queue has a config that is not listed below, so take() cannot bypass a new one. take() may set
--            is_concurrent, has_row_per_job and window_batch.
-- Tables:    group_configs (read).
--
-- There is no SET clause, so that it can be inlined.
CREATE OR REPLACE FUNCTION pgcursus_internal.queue_policy(_group text)
RETURNS SETOF pgcursus_internal.queue_settings
LANGUAGE sql STABLE ROWS 1
AS $$
  SELECT btrim(c.configs ->> 'share.auto.offset.reset') COLLATE "C" ILIKE 'latest',
         upper(nullif(split_part(btrim(c.configs ->> 'share.auto.offset.reset'), ':', 2), '') COLLATE "C")::interval,
         coalesce(c.configs ->> 'share.delivery.count.limit',
                  pgcursus_internal.group_config_default('share.delivery.count.limit'))::int,
         coalesce(c.configs ->> 'share.record.lock.duration.ms',
                  pgcursus_internal.group_config_default('share.record.lock.duration.ms'))::bigint,
         (c.configs ->> 'share.retry.backoff.ms')::bigint,
         coalesce((c.configs ->> 'share.retry.backoff.max.ms')::bigint,
                  greatest((c.configs ->> 'share.retry.backoff.ms')::bigint,
                           pgcursus_internal.group_config_default('share.retry.backoff.max.ms')::bigint)),
         nullif((c.configs ->> 'share.retention.hold.max.ms')::bigint, -1),
         (c.configs ->> 'share.partition.max.record.locks')::int,
         (c.configs ->> 'share.renew.acknowledge.enable')::boolean IS NOT FALSE,
         (btrim(c.configs ->> 'share.isolation.level') COLLATE "C" ILIKE 'read_uncommitted') IS TRUE,
         (c.configs ->> 'share.ordered')::boolean IS TRUE,
         (c.configs ->> 'share.paused')::boolean IS TRUE,
         -- Windows support any value of the configs in the array, and only the given value of those in the object.
         (c.configs - '{share.assignment.interval.ms, share.auto.offset.reset, share.delivery.count.limit,
                        share.heartbeat.interval.ms, share.history.ms, share.record.lock.duration.ms, share.renew.acknowledge.enable,
                        share.retention.hold.max.ms, share.retry.backoff.max.ms, share.retry.backoff.ms,
                        share.session.timeout.ms}'::text[]
            <@ '{"share.isolation.level": "read_committed", "share.max.running.jobs": "-1", "share.max.running.jobs.per.key": "-1",
                 "share.ordered": "false", "share.paused": "false"}'
          AND (c.configs ->> 'share.delivery.count.limit')::int IS DISTINCT FROM 1) IS NOT FALSE,
         false, false, NULL::int,
         nullif((c.configs ->> 'share.max.running.jobs')::int, -1),
         nullif((c.configs ->> 'share.history.ms')::bigint, 0),
         nullif((c.configs ->> 'share.max.running.jobs.per.key')::int, -1)
    FROM (SELECT) one
    LEFT JOIN pgcursus_internal.group_configs c ON c.group_name = _group
$$;

-- policy_of_queue: returns queue_policy() by the group's ID.
--
-- Tables:    group_definitions (read), and as queue_policy().
--
-- It is not inlined, so a statement that rarely needs the policy does not pay for preparing its expressions.
CREATE OR REPLACE FUNCTION pgcursus_internal.policy_of_queue(_group_id bigint)
RETURNS pgcursus_internal.queue_settings
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  RETURN (SELECT p FROM group_definitions g, queue_policy(g.name) p WHERE g.group_id = _group_id);
END
$$;

-- list_group_configs: returns all configs of the named groups, which need not exist, sorted by group and name.
--
-- Returns:   type  as in group_config_rules(); is_default  the group does not set the config.
-- Tables:    group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.list_group_configs(_groups text[])
RETURNS TABLE (group_name text, name text, value text, type text, is_default boolean)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT g.name, r.name,
         coalesce(c.configs ->> r.name,
                  CASE WHEN r.name = 'share.retry.backoff.max.ms'  -- its default depends on the backoff
                       THEN (SELECT p.max_backoff_ms::text FROM queue_policy(g.name) p) ELSE r.initial END),
         r.type, c.configs ->> r.name IS NULL
    FROM (SELECT DISTINCT unnest(_groups) COLLATE "C") AS g (name)
    LEFT JOIN group_configs c ON c.group_name = g.name
   CROSS JOIN group_config_rules() r
   ORDER BY g.name, r.name COLLATE "C"
$$;

-- groups_with_configs: the names of the groups that set any config, sorted.
--
-- Tables:    group_configs (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.groups_with_configs()
RETURNS SETOF text
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
SET client_min_messages = warning SET debug_print_plan = off
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
  SELECT c.group_name FROM group_configs c WHERE c.configs <> '{}' ORDER BY c.group_name
$$;

-- group_config_default (private): returns the default of a group config; NULL for an unknown name.
--
-- The planner evaluates a call with a constant name once.
CREATE OR REPLACE FUNCTION pgcursus_internal.group_config_default(_name text)
RETURNS text
LANGUAGE sql IMMUTABLE
AS $$
  SELECT r.initial FROM pgcursus_internal.group_config_rules() r WHERE r.name = _name
$$;

-- group_config_rules (private): returns the group configs, with their defaults and valid values.
--
-- Returns:   type     boolean, int, long, string or list, as DescribeConfigs reports it;
--            initial  the default;
--            min, max  the range of an int or long;
--            pattern, expected  without a range, a regular expression for the whole value, which ignores case, and its
--              description for error messages. NULL: any value.
--
-- A config needs only a row here to be validated, stored and described. Read it with group_config().
CREATE OR REPLACE FUNCTION pgcursus_internal.group_config_rules()
RETURNS TABLE (name text, type text, initial text, min bigint, max bigint, pattern text, expected text)
LANGUAGE sql IMMUTABLE
AS $$
  VALUES
    ('consumer.assignment.interval.ms', 'int', '0', 0, 15000, NULL, NULL),
    ('consumer.heartbeat.interval.ms', 'int', '5000', 100, 3600000, NULL, NULL),
    ('consumer.session.timeout.ms', 'int', '45000', 1000, 3600000, NULL, NULL),
    ('share.assignment.interval.ms', 'int', '0', 0::bigint, 2147483647::bigint, NULL, NULL),
    ('share.auto.offset.reset', 'string', 'latest', NULL, NULL,
     'latest|earliest|by_duration:P(?=.)([0-9]{1,6}D)?(T(?=.)([0-9]{1,9}H)?([0-9]{1,9}M)?([0-9]{1,9}([.][0-9]{1,9})?S)?)?',
     'latest, earliest, or by_duration: and an ISO 8601 duration such as PT1H'),
    ('share.delivery.count.limit', 'int', '5', 1, 10000, NULL, NULL),
    ('share.heartbeat.interval.ms', 'int', '5000', 100, 3600000, NULL, NULL),
    ('share.history.ms', 'long', '0', 0, 315360000000, NULL, NULL),
    ('share.isolation.level', 'string', 'read_committed', NULL, NULL, 'read_committed|read_uncommitted',
     'read_committed or read_uncommitted'),
    -- claim_lock_key() has room for six digits.
    ('share.max.running.jobs', 'int', '-1', NULL, NULL, '-1|[1-9][0-9]{0,5}', 'an integer from 1 to 999999, or -1 for no limit'),
    -- Each lease reads up to so many rows of its key.
    ('share.max.running.jobs.per.key', 'int', '-1', NULL, NULL, '-1|[1-9][0-9]{0,2}|1000', 'an integer from 1 to 1000, or -1 for no limit'),
    ('share.ordered', 'boolean', 'false', NULL, NULL, 'true|false', 'true or false'),
    ('share.partition.max.record.locks', 'int', '2147483647', 1, 2147483647, NULL, NULL),
    ('share.paused', 'boolean', 'false', NULL, NULL, 'true|false', 'true or false'),
    ('share.record.lock.duration.ms', 'int', '30000', 1, 2147483647, NULL, NULL),
    ('share.renew.acknowledge.enable', 'boolean', 'true', NULL, NULL, 'true|false', 'true or false'),
    ('share.retention.hold.max.ms', 'long', '-1', -1, 315360000000, NULL, NULL),
    ('share.retry.backoff.max.ms', 'long', '3600000', 0, 31536000000, NULL, NULL),
    ('share.retry.backoff.ms', 'long', '0', 0, 31536000000, NULL, NULL),
    ('share.session.timeout.ms', 'int', '45000', 1000, 3600000, NULL, NULL),
    ('streams.assignment.interval.ms', 'int', '1000', 0, 3600000, NULL, NULL),
    ('streams.assignor.name', 'string', 'sticky', NULL, NULL, 'sticky', 'sticky'),
    ('streams.heartbeat.interval.ms', 'int', '5000', 100, 3600000, NULL, NULL),
    ('streams.initial.rebalance.delay.ms', 'int', '3000', 0, 2147483647, NULL, NULL),
    ('streams.num.standby.replicas', 'int', '0', 0, 2, NULL, NULL),
    ('streams.rack.aware.assignment.tags', 'list', '', NULL, NULL, '([^,]{1,100}(,[^,]{1,100}){0,4})?',
     'at most 5 client tag keys, separated by commas'),
    ('streams.session.timeout.ms', 'int', '45000', 1000, 3600000, NULL, NULL)
$$;

-- group_configs_error (private): validates all configs that a group sets, given as an object of strings.
--
-- Returns:   NULL, or an error message.
CREATE OR REPLACE FUNCTION pgcursus_internal.group_configs_error(_configs jsonb)
RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _config record;
BEGIN
  FOR _config IN
    SELECT c.key, btrim(c.value) AS value, r.* FROM jsonb_each_text(_configs) c JOIN group_config_rules() r ON r.name = c.key
  LOOP
    IF (CASE WHEN _config.min IS NULL THEN _config.value COLLATE "C" !~* ('^(' || _config.pattern || ')$')
             WHEN _config.value !~ '^[-+]?[0-9]{1,18}$' THEN true
             ELSE _config.value::bigint NOT BETWEEN _config.min AND _config.max END) THEN
      RETURN format('invalid value "%s" for group config "%s": expected %s', left(_config.value, 100), _config.name,
                    coalesce(_config.expected, format('an integer from %s to %s', _config.min, _config.max)));
    END IF;
  END LOOP;

  -- Each group protocol has such a pair.
  FOR _config IN
    SELECT h.name, coalesce(_configs ->> h.name, h.initial)::bigint AS value,
           s.name AS timeout_name, coalesce(_configs ->> s.name, s.initial)::bigint AS timeout
      FROM group_config_rules() h
      JOIN group_config_rules() s ON s.name = replace(h.name, '.heartbeat.interval.ms', '.session.timeout.ms')
     WHERE h.name <> s.name
  LOOP
    IF _config.value >= _config.timeout THEN
      RETURN format('%s (%s) must be less than %s (%s)', _config.name, _config.value, _config.timeout_name, _config.timeout);
    END IF;
  END LOOP;
  IF (_configs ->> 'share.retry.backoff.ms')::bigint > (_configs ->> 'share.retry.backoff.max.ms')::bigint THEN
    RETURN format('share.retry.backoff.ms (%s) must not exceed share.retry.backoff.max.ms (%s)',
                  _configs ->> 'share.retry.backoff.ms', _configs ->> 'share.retry.backoff.max.ms');
  ELSIF btrim(_configs ->> 'share.isolation.level') COLLATE "C" ILIKE 'read_uncommitted' THEN
    RETURN CASE WHEN (_configs ->> 'share.ordered')::boolean THEN 'share.ordered'
                WHEN (_configs ->> 'share.max.running.jobs.per.key')::int > 0 THEN 'share.max.running.jobs.per.key'
           END || ' requires share.isolation.level=read_committed';
  END IF;
  RETURN NULL;
END
$$;
