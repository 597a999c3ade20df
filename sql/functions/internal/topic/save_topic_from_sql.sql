-- save_topic_from_sql: calls save_topic() with the defaults that the brokers have stored, and without their limits.
--
-- Arguments: _topic, _is_new  as in save_topic(); _partitions, _settings  as in create_topic().
-- Errors:    PC001 invalid_topic_policy {reason}, and as save_topic().
-- Tables:    topic_defaults (read), and as save_topic().
CREATE OR REPLACE FUNCTION pgcursus_internal.save_topic_from_sql(
  _topic text, _is_new boolean, _partitions int, _settings jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pgcursus_internal, pgcursus, pg_catalog, pg_temp
AS $$
DECLARE
  _no_limit CONSTANT bigint := 2147483647::bigint;
  _reason   CONSTANT text := CASE
    WHEN _topic IS NULL THEN 'the topic name must not be null'
    WHEN jsonb_typeof(_settings) <> 'object' THEN format('settings must be a JSON object, not %s', left(_settings::text, 100))
    WHEN _settings ? 'partitions' THEN 'partitions is an argument, not a setting'
  END;
BEGIN
  PERFORM check_initial_rows();
  IF _reason IS NOT NULL THEN
    PERFORM raise_error('invalid_topic_policy', jsonb_build_object('reason', _reason));
  END IF;
  PERFORM save_topic(_topic, _is_new, coalesce(_settings, '{}') || jsonb_build_object('partitions', _partitions),
                     d.replication_factor, d.cleanup_policy, _no_limit, _no_limit, _no_limit, d.partitions)
     FROM topic_defaults d;
END
$$;
