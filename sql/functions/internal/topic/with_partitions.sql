-- with_partitions: adds the argument partitions of create_topic() or alter_topic() to its settings.
--
-- Errors:    as reject_topic_setting().
CREATE OR REPLACE FUNCTION pgcursus_internal.with_partitions(_settings jsonb, _partitions int)
RETURNS jsonb
LANGUAGE plpgsql STABLE
AS $$
BEGIN
  IF jsonb_typeof(_settings) <> 'object' THEN
    PERFORM reject_topic_setting('settings', 'settings must be a JSON object, not %s', left(_settings::text, 100));
  ELSIF _settings ? 'partitions' THEN
    PERFORM reject_topic_setting('partitions', 'partitions is an argument, not a setting');
  END IF;
  RETURN coalesce(_settings, '{}') || jsonb_build_object('partitions', _partitions);
END
$$;
