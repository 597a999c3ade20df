-- SQL clients are authorized by the brokers' table of operations; see find_denial().

-- The party that find_denial() authorizes.
CREATE TYPE pgcursus_internal.sql_caller AS (
  roles         name[],  -- All of them must be allowed.
  may_have_acls boolean  -- If false, ACLs are known to be neither present nor required, which saves queries.
);

ALTER TABLE pgcursus_internal.topic_definitions ADD COLUMN deleted_source jsonb;
COMMENT ON COLUMN pgcursus_internal.topic_definitions.deleted_source IS
  'Of a dead-letter topic: the name, auth_policy and read_acl of its source when that was deleted; see dead_letter_source().';

-- The owners of existing outboxes approve them; see outbox_roles(). The schema's owner cannot comment on their triggers,
-- but the migrating user often can.
DO $$
DECLARE
  _schema_owner CONSTANT text := current_setting('role');
  _outbox       record;
BEGIN
  FOR _outbox IN
    SELECT g.tgname, c.oid::regclass AS source, c.relowner, split_part(encode(g.tgargs, 'escape'), E'\\000', 1) AS topic
      FROM pg_trigger g
      JOIN pg_class c ON c.oid = g.tgrelid
     WHERE g.tgfoid = to_regprocedure('pgcursus_internal.publish_rows()') AND g.tgnargs = 3 AND g.tgtype & 1 = 1
       AND g.tgparentid = 0
  LOOP
    IF pg_has_role(session_user, _outbox.relowner, 'USAGE') THEN
      PERFORM set_config('role', 'none', true);
      EXECUTE format('COMMENT ON TRIGGER %I ON %s IS %L', _outbox.tgname, _outbox.source,
                     format('Publishes to topic "%s" with the rights of the table''s owner.', _outbox.topic));
      PERFORM set_config('role', _schema_owner, true);
    ELSIF EXISTS (SELECT
                    FROM pg_roles r, pgcursus_internal.topic_definitions t
                   WHERE t.name = _outbox.topic AND NOT r.rolsuper AND r.oid <> _outbox.relowner
                     AND has_table_privilege(r.oid, _outbox.source, 'TRIGGER')
                     AND has_function_privilege(r.oid, 'pgcursus_internal.publish_rows()', 'EXECUTE')
                     AND NOT pgcursus_internal.role_may_write(t.name, t.auth_policy, t.write_acl, r.rolname)) THEN
      RAISE EXCEPTION 'the outbox of table % may have been created by a role that may not write to topic "%"',
        _outbox.source, _outbox.topic
        USING HINT = 'If the outbox is wanted, migrate as a member of the table''s owner. Otherwise drop it.';
    END IF;
  END LOOP;
END
$$;

-- Views that call the functions below are emptied, because users' views may depend on them. They are replaced afterwards.
DO $$
DECLARE
  _statement text;
BEGIN
  FOR _statement IN
    SELECT format('CREATE OR REPLACE VIEW %s AS SELECT %s WHERE false', a.attrelid::regclass,
                  string_agg(format('NULL::%s%s AS %I', format_type(a.atttypid, a.atttypmod),
                                    ' COLLATE ' || nullif(a.attcollation, 0)::regcollation, a.attname), ', ' ORDER BY a.attnum))
      FROM unnest('{dead_letters,delayed,kv,objects,queue_configs,records,schemas,streams,subjects}'::text[]) AS v (name)
      JOIN pg_attribute a ON a.attrelid = to_regclass('pgcursus.' || v.name) AND a.attnum > 0
     GROUP BY a.attrelid
  LOOP
    EXECUTE _statement;
  END LOOP;
END
$$;

-- These are removed, or get other arguments.
DROP FUNCTION IF EXISTS
  pgcursus_internal.accept_delivery, pgcursus_internal.acknowledge_receipts, pgcursus_internal.acl_names_role,
  pgcursus_internal.acl_permits, pgcursus_internal.append_batch_now, pgcursus_internal.append_now,
  pgcursus_internal.append_to_stream, pgcursus_internal.audit_outbox, pgcursus_internal.begin_connector_grant,
  pgcursus_internal.bucket_for_role, pgcursus_internal.change_key, pgcursus_internal.check_outbox,
  pgcursus_internal.check_pending_access, pgcursus_internal.check_role_access, pgcursus_internal.enqueue_record,
  pgcursus_internal.enqueue_record_batch, pgcursus_internal.lock_queue, pgcursus_internal.lock_stream_partitions,
  pgcursus_internal.outbox_topic, pgcursus_internal.publishable_topic, pgcursus_internal.put_value,
  pgcursus_internal.readable_records, pgcursus_internal.readable_topic, pgcursus_internal.role_may_write,
  pgcursus_internal.show_queue_configs, pgcursus_internal.sql_may_read, pgcursus_internal.sql_may_read_schema,
  pgcursus_internal.sql_may_read_subject, pgcursus_internal.store_for_role, pgcursus_internal.topic_acl_entries,
  pgcursus_internal.topic_for_role, pgcursus_internal.upload_for_role, pgcursus_internal.worker_topic;
