-- check_connector: validates a new or changed connector against its table or function and its topics.
--
-- Errors:    as reject_connector().
-- Tables:    topic_definitions, acl_entries, system catalogs (read).
--
-- Every step checks the privileges again.
CREATE OR REPLACE FUNCTION pgcursus_internal.check_connector(_name text, _config jsonb)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
#print_strict_params off
DECLARE
  _settings CONSTANT connector_settings := connector_settings(_config);
  _found    record;
BEGIN
  IF _name IS NULL OR _name !~ '^[A-Za-z0-9._-]{1,200}$' THEN
    PERFORM reject_connector('invalid connector name "%s": use 1 to 200 letters, digits, ".", "_" and "-"', left(_name, 200));
  ELSIF _config ->> 'name' <> _name THEN
    PERFORM reject_connector('connector config "name" is "%s", but the connector is "%s"', _config ->> 'name', _name);
  END IF;
  SELECT * INTO _found FROM find_connector_object(_settings);
  IF _settings.type = 'source' THEN
    PERFORM check_connector_table(_found.object, _found.role, _settings);
    IF _settings.order_column IS NULL AND NOT has_increasing_key(_found.object) THEN
      PERFORM reject_connector('table "%s" requires connector config "order.column", because its primary key does not start'
                               ' with an increasing serial or identity column', _settings.object_name);
    END IF;
    PERFORM publishable_topic(caller_with_roles(ARRAY[_found.role]), _settings.topics[1], NULL);
  ELSE
    PERFORM topic_with_partition(t, NULL) FROM unnest(_settings.topics) t;
  END IF;
EXCEPTION WHEN undefined_object OR insufficient_privilege OR feature_not_supported OR object_not_in_prerequisite_state
            OR wrong_object_type THEN
  PERFORM reject_connector('%s', SQLERRM);
END
$$;
