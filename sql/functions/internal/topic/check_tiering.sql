-- check_tiering: checks a topic's configs for tiered storage, by Kafka's rules (KIP-405, KIP-950, KIP-1241).
--
-- Arguments: as check_topic_definition().
-- Errors:    as reject_topic_setting().
-- Tables:    remote_store (read), and as live_remote_storage_urls().
CREATE OR REPLACE FUNCTION pgcursus_internal.check_tiering(
  _current pgcursus_internal.topic_definitions, _wanted pgcursus_internal.topic_definitions)
RETURNS void
LANGUAGE plpgsql STABLE
AS $$
DECLARE
  _enable  CONSTANT text := 'remote.storage.enable';
  _configs CONSTANT jsonb := _wanted.configs;
  _urls    text[];
  _reason  text;
  _unit    text;
  _total   numeric;
  _local   bigint;
BEGIN
  IF (_configs ->> _enable)::boolean IS NOT TRUE THEN
    IF _current.is_tiered AND (_configs ->> 'remote.log.delete.on.disable')::boolean IS NOT TRUE THEN
      PERFORM reject_topic_setting(
        _enable, 'disabling %s deletes the remote records of topic "%s": set remote.log.delete.on.disable=true to confirm, '
        'or remote.log.copy.disable=true instead to keep them', _enable, _wanted.name);
    END IF;
    RETURN;
  END IF;

  IF _wanted.cleanup_policy LIKE '%compact' THEN
    _reason := 'it is compacted';
  ELSIF _wanted.event_sourcing THEN
    _reason := 'it holds event streams';
  ELSIF dead_letter_topic_name(_wanted.name, '') IS NULL THEN
    _reason := 'it is a dead-letter topic';
  ELSIF _current.is_tiered IS NOT TRUE THEN
    _urls := coalesce(nullif(live_remote_storage_urls(), '{}'), ARRAY[(SELECT s.url FROM remote_store s)]);
    _reason := CASE WHEN cardinality(_urls) > 1 THEN 'the brokers differ in their remote_storage_url'
                    WHEN _urls[1] IS NULL THEN 'the brokers have no remote_storage_url' END;
  END IF;
  IF _reason IS NOT NULL THEN
    PERFORM reject_topic_setting(_enable, 'topic "%s" cannot have %s=true, because %s', _wanted.name, _enable, _reason);
  END IF;

  FOREACH _unit IN ARRAY ARRAY['ms', 'bytes'] LOOP
    _total := (_configs ->> ('retention.' || _unit))::numeric;
    _local := nullif((_configs ->> ('local.retention.' || _unit))::bigint, -2);
    IF _total >= 0 AND (_local = -1 OR _local > _total) THEN
      PERFORM reject_topic_setting('local.retention.' || _unit, 'local.retention.%1$s (%2$s) must not exceed retention.%1$s (%3$s)',
                                   _unit, _local::text, _total::text);
    ELSIF (_configs ->> 'remote.log.copy.disable')::boolean AND _local IS NOT NULL AND _local IS DISTINCT FROM _total THEN
      PERFORM reject_topic_setting(
        'local.retention.' || _unit, 'local.retention.%1$s (%2$s) must be -2 or equal retention.%1$s if remote.log.copy.disable=true',
        _unit, _local::text);
    ELSIF (_configs ->> ('remote.copy.lag.' || _unit))::bigint > nullif(coalesce(_local, _total), -1) THEN
      PERFORM reject_topic_setting(
        'remote.copy.lag.' || _unit, 'remote.copy.lag.%1$s (%2$s) must not exceed the local retention (%3$s)',
        _unit, _configs ->> ('remote.copy.lag.' || _unit), coalesce(_local, _total)::text);
    END IF;
  END LOOP;
END
$$;
