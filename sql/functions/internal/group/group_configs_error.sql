-- group_configs_error: validates all configs that a group sets, given as an object of strings.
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
  ELSIF (_configs ->> 'share.ordered')::boolean
        AND btrim(_configs ->> 'share.isolation.level') COLLATE "C" ILIKE 'read_uncommitted' THEN
    RETURN 'share.ordered requires share.isolation.level=read_committed';
  END IF;
  RETURN NULL;
END
$$;
