-- set_queue_configs: validates and stores the configs of a share group, which need not exist yet.
--
-- Arguments: _configs  an object with the names of list_queue_configs(); null restores a default;
--            _replaces  omitted configs revert to their defaults; _validate_only  store nothing.
-- Returns:   NULL, or the reason why nothing was changed.
-- Tables:    queue_settings (written), group_definitions (read).
CREATE OR REPLACE FUNCTION pgcursus_internal.set_queue_configs(
  _group text, _configs jsonb, _replaces boolean, _validate_only boolean)
RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _year_ms     CONSTANT bigint := 31536000000;
  _max_unused  CONSTANT int := 10000;  -- configured groups that do not exist
  _settings    queue_settings;
  _config      record;
BEGIN
  -- The lock of a key that no group has serializes the changes without waiting for workers.
  PERFORM pg_advisory_xact_lock(group_lock_key('configs of ' || _group));
  SELECT s.* INTO _settings FROM queue_settings s WHERE s.group_name = _group;
  IF NOT FOUND AND (SELECT count(*) >= _max_unused
                      FROM queue_settings s
                     WHERE NOT EXISTS (SELECT FROM group_definitions g WHERE g.name = s.group_name AND g.registered)) THEN
    RETURN format('cannot configure group "%s": %s groups that do not exist have configs', _group, _max_unused);
  END IF;
  IF _replaces THEN
    _settings := NULL;
  END IF;
  FOR _config IN
    SELECT c.key AS name, btrim(c.value) AS value, k.field, k.min, k.max
      FROM jsonb_each_text(_configs) c
      LEFT JOIN (VALUES ('share.delivery.count.limit', 'max_attempts', 1, 10000),
                        ('share.record.lock.duration.ms', 'lease_ms', 1, 2147483647),
                        ('share.retry.backoff.ms', 'backoff_ms', 0, _year_ms),
                        ('share.retry.backoff.max.ms', 'max_backoff_ms', 0, _year_ms),
                        ('share.retention.hold.max.ms', 'max_hold_ms', 0, 10 * _year_ms)) AS k (name, field, min, max)
        ON k.name = c.key
  LOOP
    IF _config.name = 'share.auto.offset.reset' THEN
      IF _config.value NOT IN ('latest', 'earliest') THEN
        RETURN format('invalid value "%s" for group config "%s": expected latest or earliest',
                      left(_config.value, 100), _config.name);
      END IF;
      _settings.from_end := _config.value = 'latest';
    ELSIF _config.field IS NULL THEN
      RETURN format('unsupported group config "%s"', left(_config.name, 100));
    ELSIF (CASE WHEN _config.value !~ '^[+]?[0-9]{1,18}$' THEN true
                ELSE _config.value::bigint NOT BETWEEN _config.min AND _config.max END) THEN
      RETURN format('invalid value "%s" for group config "%s": expected an integer from %s to %s',
                    left(_config.value, 100), _config.name, _config.min, _config.max);
    ELSE
      _settings := jsonb_populate_record(_settings, jsonb_build_object(_config.field, _config.value::bigint));
    END IF;
  END LOOP;
  IF _settings.backoff_ms > _settings.max_backoff_ms THEN
    RETURN format('share.retry.backoff.ms (%s) must not exceed share.retry.backoff.max.ms (%s)',
                  _settings.backoff_ms, _settings.max_backoff_ms);
  ELSIF _validate_only THEN
    RETURN NULL;
  END IF;

  DELETE FROM queue_settings s WHERE s.group_name = _group;
  _settings.group_name := NULL;
  IF NOT _settings IS NULL THEN  -- some config is set
    _settings.group_name := _group;
    INSERT INTO queue_settings VALUES (_settings.*);
  END IF;
  PERFORM audit('alter_group_configs', 'group', _group, _configs);
  RETURN NULL;
END
$$;
