-- min.insync.replicas is enforced in full, and also for SQL clients.

ALTER TABLE pgcursus_internal.broker_limits ADD COLUMN storage_copies int NOT NULL DEFAULT 1;
COMMENT ON COLUMN pgcursus_internal.broker_limits.storage_copies IS 'The copies that the primary''s storage keeps; see durable_copies().';
ALTER TABLE pgcursus_internal.topic_defaults ADD COLUMN min_in_sync_replicas int NOT NULL DEFAULT 1;
COMMENT ON COLUMN pgcursus_internal.topic_defaults.min_in_sync_replicas IS 'min_insync_replicas.';

-- Every topic has accepted writes so far, at least from SQL. Stop if one no longer would. The migrator passes its own settings.
DO $$
DECLARE
  _storage  CONSTANT int := coalesce(nullif(current_setting('pgcursus.storage_copies', true), '')::int, 1);
  _default  CONSTANT int := coalesce(nullif(current_setting('pgcursus.min_insync_replicas', true), '')::int, 1);
  -- As durable_copies(), which does not exist yet.
  _required CONSTANT int := coalesce(substring(current_setting('synchronous_standby_names') COLLATE "C"
                                               FROM E'(?i)^\\s*(?:(?:first|any)\\s+)?(\\d+)\\s*\\(')::int, 1);
  _copies   CONSTANT int := _storage + least(_required, (SELECT count(*) FROM pg_stat_get_wal_senders() w
                                                          WHERE w.state = 'streaming' AND w.sync_state IN ('sync', 'quorum')));
  _topics   text;
BEGIN
  SELECT string_agg(format('"%s" (%s)', t.name, coalesce(t.min_in_sync_replicas::text, 'min_insync_replicas is ' || _default)), ', '
                    ORDER BY t.name) INTO _topics
    FROM pgcursus_internal.topic_definitions t
   WHERE coalesce(t.min_in_sync_replicas, _default) > _copies;
  IF _topics IS NOT NULL THEN
    -- The list comes last, because a log may truncate it.
    RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state',
      MESSAGE = format(
        'after the upgrade, topics would reject writes, because their min.insync.replicas exceeds the number of copies (%1$s). '
        'Nothing was changed. Add a synchronous standby. Or, if the storage is replicated, set storage_copies for the migration and '
        'for every broker; the script and Python''s setup take PGOPTIONS=''-c pgcursus.storage_copies=N''. Or lower the config: '
        'SELECT pgcursus.alter_topic(topic, settings => ''{"min.insync.replicas": %1$s}'') FROM pgcursus.topics '
        'WHERE min_in_sync_replicas > %1$s; The topics are %2$s', _copies, _topics);
  END IF;
  UPDATE pgcursus_internal.broker_limits SET storage_copies = _storage;
  UPDATE pgcursus_internal.topic_defaults SET min_in_sync_replicas = _default;
END
$$;

ALTER TABLE pgcursus_internal.topic_definitions DROP COLUMN has_strict_minimum;
UPDATE pgcursus_internal.topic_definitions SET configs = configs - 'pgcursus.min.insync.strict' WHERE configs ? 'pgcursus.min.insync.strict';
DROP SEQUENCE pgcursus_internal.synchronous_standby_seen;
DROP FUNCTION IF EXISTS pgcursus_internal.minimum_replicas, pgcursus_internal.required_replicas, pgcursus_internal.has_synchronous_standbys,
  pgcursus_internal.warn_of_unmet_minimum, pgcursus_internal.admit_record;
