-- Records the functions and views after they were replaced, and lets the sessions that lock.sql has paused continue safely.

DO $$
DECLARE
  _paused_at  CONSTANT timestamptz := nullif(current_setting('pgcursus.paused_at'), '')::timestamptz;
  _new_column CONSTANT name := 'version_' || current_setting('pgcursus.schema_version');
  _old_column CONSTANT name := (SELECT a.attname FROM pg_attribute a
                                 WHERE a.attrelid = 'pgcursus_internal.schema_gate'::regclass AND a.attnum = 1);
BEGIN
  DELETE FROM pgcursus_internal.schema_files;
  INSERT INTO pgcursus_internal.schema_files (name, checksum)
  SELECT * FROM jsonb_each_text(current_setting('pgcursus.schema_files')::jsonb);
  DELETE FROM pgcursus_internal.schema_objects;
  INSERT INTO pgcursus_internal.schema_objects SELECT * FROM pgcursus_internal.catalog_objects(true);

  -- Every statement of a broker names this column. The notification makes an idle broker send one.
  IF _old_column <> _new_column THEN
    EXECUTE format('ALTER TABLE pgcursus_internal.schema_gate RENAME COLUMN %I TO %I', _old_column, _new_column);
    IF pgcursus_internal.live_broker_keys() <> '{}' THEN
      PERFORM pgcursus_internal.notify_brokers('control', 'brokers');
    END IF;
  END IF;

  -- Workers could neither extend nor acknowledge their jobs. The extra time is for grants.sql and the commit.
  IF _paused_at IS NOT NULL THEN
    UPDATE pgcursus_internal.queue_deliveries d
       SET leased_until = d.leased_until + (clock_timestamp() - _paused_at) + interval '2 s'
     WHERE d.leased_until BETWEEN _paused_at AND clock_timestamp() + interval '1 hour';
  END IF;
END
$$;
