-- import_topic_configs: copies the configs that have changed at the source since the last call.
--
-- Arguments: _topic, which the caller has locked; _import  its row of topic_imports;
--            _configs  an object of config names and {"value", "origin"}. The origin is 'topic', 'broker' for a setting
--              of the source's brokers, or 'default'.
-- Returns:   the configs that were dropped: an object of names and reasons.
-- Errors:    none.
-- Tables:    topic_imports (written), and as save_topic().
--
-- An inherited config becomes the topic's own if it decides which records the topic accepts and keeps, because these
-- brokers may have other defaults. min.insync.replicas and the like describe the source's brokers instead.
CREATE OR REPLACE FUNCTION pgcursus_internal.import_topic_configs(
  _topic text, _import pgcursus_internal.topic_imports, _configs jsonb)
RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _wanted  jsonb;
  _dropped jsonb := _import.dropped_configs;
  _name    text;
  _detail  text;
BEGIN
  SELECT coalesce(jsonb_object_agg(c.key, c.value -> 'value'), '{}') INTO _wanted
    FROM jsonb_each(_configs) c
    LEFT JOIN topic_config_rules() r ON r.name = c.key
   WHERE c.value ->> 'origin' = 'topic'
      OR c.key IN ('cleanup.policy', 'retention.ms', 'retention.bytes')
      OR (c.key = 'message.timestamp.after.max.ms' AND c.value ->> 'value' <> topic_config_default(c.key)::text)  -- unlimited before 4.0
      OR (c.value ->> 'origin' = 'broker' AND r.effect = 'enforced' AND c.key !~ '^(min[.]insync|compression)');
  IF _wanted = _import.source_configs THEN
    RETURN _dropped;
  END IF;
  -- One at a time, so that a rejected config does not take the others with it.
  FOR _name IN
    SELECT k.name FROM jsonb_object_keys(_wanted || _import.source_configs) AS k (name)
     WHERE _wanted -> k.name IS DISTINCT FROM _import.source_configs -> k.name OR _dropped ? k.name
  LOOP
    _dropped := _dropped - _name;
    BEGIN
      PERFORM save_topic(_topic, 'alter', _configs => jsonb_build_object(_name, _wanted -> _name));
    EXCEPTION WHEN SQLSTATE 'PC001' THEN
      GET STACKED DIAGNOSTICS _detail = PG_EXCEPTION_DETAIL;
      _dropped := _dropped || jsonb_build_object(_name, coalesce(_detail::jsonb ->> 'reason', SQLERRM || ' ' || _detail));
    END;
  END LOOP;
  UPDATE topic_imports i SET (source_configs, dropped_configs) = (_wanted, _dropped) WHERE i.topic_id = _import.topic_id;
  RETURN _dropped;
END
$$;
