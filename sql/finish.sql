-- Records the functions and views after they were replaced, and lets the sessions that lock.sql has paused continue safely.

-- The initial rows of a new installation or a schema-only dump; see prepare.sql.
DO $$
BEGIN
  IF NOT current_setting('pgcursus.needs_initial_rows')::boolean THEN
    RETURN;
  END IF;
  INSERT INTO pgcursus_internal.topic_defaults DEFAULT VALUES;
  INSERT INTO pgcursus_internal.log_removals DEFAULT VALUES;
  INSERT INTO pgcursus_internal.storage_tables (table_number) SELECT generate_series(0, 8);
  UPDATE pgcursus_internal.storage_tables SET (state, opened_at, clean_at, due_at) = ('newest', now() - interval '1 day', now(), now())
   WHERE table_number = (SELECT pgcursus_internal.newest_batches_table());
  INSERT INTO pgcursus_internal.log_epochs (epoch) VALUES (0);
  INSERT INTO pgcursus_internal.log_epoch_marker DEFAULT VALUES;
  INSERT INTO pgcursus_internal.housekeeping_progress (task) VALUES ('retention'), ('compaction'), ('producers'), ('storage_tables');
  INSERT INTO pgcursus_internal.housekeeping_settings DEFAULT VALUES;
  INSERT INTO pgcursus_internal.disk_budget DEFAULT VALUES ON CONFLICT DO NOTHING;  -- its migration may just have done so
  INSERT INTO pgcursus_internal.zz_last_table DEFAULT VALUES ON CONFLICT DO NOTHING;  -- likewise
  INSERT INTO pgcursus_internal.outbox_progress (seen, last_id) VALUES (pg_current_snapshot(), 0);
  INSERT INTO pgcursus_internal.transaction_cleanup (requests_done, records_done, checked_at) VALUES (0, 0, '-infinity');
  INSERT INTO pgcursus_internal.offset_trim_progress VALUES (0, 0, 0, 0);
  INSERT INTO pgcursus_internal.subject_settings (subject, compatibility, mode) VALUES ('', 'BACKWARD', 'READWRITE');
  INSERT INTO pgcursus_internal.cluster_identity DEFAULT VALUES;
  INSERT INTO pgcursus_internal.cluster_settings DEFAULT VALUES;
  INSERT INTO pgcursus_internal.broker_limits DEFAULT VALUES;
  INSERT INTO pgcursus_internal.limit_locks SELECT generate_series(0, 255);

  -- Deleting a topic or records must work on a full disk, where a table cannot be extended. Allocate the first page of each
  -- table that they write. vacuum_truncate = off keeps it.
  INSERT INTO pgcursus_internal.removed_logs (log_id, partition_count) VALUES (-1, 0);
  INSERT INTO pgcursus_internal.cleaner_states (log_id, partition, active_base, measured_offset, removed_offset) VALUES (-1, 0, 0, 0, 0);
  INSERT INTO pgcursus_internal.retention_schedule (log_id, partition, due_at) VALUES (-1, 0, 'infinity');
  INSERT INTO pgcursus_internal.job_state_cleanups (log_id, partition) VALUES (-1, 0);
  INSERT INTO pgcursus_internal.deferred_notifications (kind, payload) VALUES ('', '');
  DELETE FROM pgcursus_internal.removed_logs;
  DELETE FROM pgcursus_internal.cleaner_states;
  DELETE FROM pgcursus_internal.retention_schedule;
  DELETE FROM pgcursus_internal.job_state_cleanups;
  DELETE FROM pgcursus_internal.deferred_notifications;

  IF pg_relation_size('pgcursus_internal.restore_marker') = 0 THEN  -- a schema-only dump fills no materialized view
    REFRESH MATERIALIZED VIEW pgcursus_internal.restore_marker;
  END IF;
END
$$;

-- A public function that a migration has dropped passes its grants to the new functions of its name; see find_dependents.sql.
DO $$
DECLARE
  _old_objects CONSTANT oid[] := current_setting('pgcursus.old_objects');
  _successor   record;
  _statement   text;
BEGIN
  FOR _successor IN
    SELECT p.oid::regprocedure AS function, p.proowner AS owner, p.proacl AS acl,
           array_agg(format('GRANT EXECUTE ON ROUTINE %s TO %s%s', p.oid::regprocedure, g.grantee::regrole,
                            CASE WHEN g.is_grantable THEN ' WITH GRANT OPTION' END)) AS grants
      FROM jsonb_to_recordset(current_setting('pgcursus.function_grants')::jsonb)
           AS g (function_id oid, name name, grantee oid, is_grantable boolean)
      JOIN pg_proc p ON p.pronamespace = 'pgcursus'::regnamespace AND p.proname = g.name AND p.oid <> ALL (_old_objects)
     WHERE NOT EXISTS (SELECT FROM pg_proc o WHERE o.oid = g.function_id)
     GROUP BY p.oid, p.proowner, p.proacl
  LOOP
    -- grants.sql takes every grant on a new object for a default privilege, and revokes it. So revoke the default privileges
    -- here, and declare the function old.
    FOREACH _statement IN ARRAY ARRAY(SELECT format('REVOKE ALL ON ROUTINE %s FROM %s', _successor.function, a.grantee::regrole)
                                        FROM aclexplode(_successor.acl) a
                                       WHERE a.grantee NOT IN (0, _successor.owner)) || _successor.grants
    LOOP
      EXECUTE _statement;
    END LOOP;
    PERFORM set_config('pgcursus.old_objects', (current_setting('pgcursus.old_objects')::oid[] || _successor.function::oid)::text, true);
  END LOOP;
END
$$;

-- A migration or a schema-only dump leaves the reserve empty.
DO $$
BEGIN
  IF coalesce(pg_relation_size(to_regclass('pgcursus_internal.disk_reserve')) = 0,
              current_setting('pgcursus.needs_initial_rows')::boolean) THEN
    PERFORM pgcursus_internal.create_disk_reserve(pgcursus_internal.disk_reserve_target());
  END IF;
END
$$;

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
