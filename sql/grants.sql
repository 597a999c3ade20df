-- All privileges on both schemas, as a query that returns the missing GRANT and REVOKE statements.
--
-- A broker runs the query at startup, after applying functions and views, and executes the result as the schema's
-- owner. This restores privileges after a restore without them, and keeps the grants that an administrator has made to
-- other roles. To run it by hand, use psql and append \gexec.
--
-- A function name stands for all its overloads, because brokers of two versions may call it with different arguments.
-- Role names stand for this installation's roles (see roles.sql); roles that do not exist are skipped.
--
-- pgcursus_broker can execute the functions that brokers call. It has no table privileges, except for reading the
-- schema history. pgcursus_reader can use the views and the functions that read, pgcursus_writer the functions that
-- write. PUBLIC has no privileges. set_user(), remove_user(), list_users() and reset_offset() require membership in
-- pgcursus_owner or an explicit grant.

WITH wanted (role, privilege, kind, names) AS (VALUES
-- Readers and writers use pgcursus_internal through the views and the SECURITY INVOKER functions.
('pgcursus_broker', 'USAGE', 'SCHEMA', 'pgcursus, pgcursus_internal'),
('pgcursus_reader', 'USAGE', 'SCHEMA', 'pgcursus, pgcursus_internal'),
('pgcursus_writer', 'USAGE', 'SCHEMA', 'pgcursus, pgcursus_internal'),

('pgcursus_broker', 'SELECT', 'TABLE', 'pgcursus.schema_migrations, pgcursus.schema_files'),

-- Called by the public views.
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus.partition_end, pgcursus.high_watermark, pgcursus.check_storage_snapshot'),

-- Leader epochs and high watermarks.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.check_log_epoch, pgcursus.leader_epochs, pgcursus.offsets_for_leader_epochs, pgcursus.await_replication,
  pgcursus.advance_high_watermarks, pgcursus.hold_high_watermarks, pgcursus.find_unreplicated
'),

('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.append, pgcursus.check_standbys, pgcursus.fetch_batches, pgcursus.partition_ends, pgcursus.offset_at_time,
  pgcursus.offset_appended_at,
  pgcursus.await_partition, pgcursus.adopt_partition_lock, pgcursus.free_partitions,
  pgcursus.append_transactional, pgcursus.lock_changes,
  pgcursus.init_producer_id, pgcursus.begin_transaction, pgcursus.add_crs2_transaction_offsets,
  pgcursus.end_transaction, pgcursus.transaction_status, pgcursus.list_transactions, pgcursus.transactional_id_of,
  pgcursus.upsert_topic, pgcursus.topic_definition, pgcursus.describe_topic, pgcursus.list_topics,
  pgcursus.register_group, pgcursus.register_configured_group, pgcursus.join_group, pgcursus.sync_group, pgcursus.leave_group,
  pgcursus.check_group_topic, pgcursus.group_topics, pgcursus.describe_group, pgcursus.list_groups, pgcursus.record_heartbeats,
  pgcursus.commit_offsets, pgcursus.validate_commit, pgcursus.committed_offsets, pgcursus.fetch_offset,
  pgcursus.append_events, pgcursus.read_stream_page, pgcursus.stream_version, pgcursus.save_snapshot,
  pgcursus.read_snapshot, pgcursus.aggregate_proof, pgcursus.aggregate_range
'),

('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.alter_topic, pgcursus.delete_topic, pgcursus.truncate_topic
'),

('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.classic_group_join_member, pgcursus.classic_group_sync_member, pgcursus.classic_group_sync_late, pgcursus.classic_group_record_heartbeat, pgcursus.classic_group_remove_members,
  pgcursus.describe_groups_with_members, pgcursus.group_generation, pgcursus.list_group_offsets,
  pgcursus.find_offsets, pgcursus.create_topic_with_configs, pgcursus.add_partitions, pgcursus.topic_of_log, pgcursus.record_rules,
  pgcursus.preferred_leaders
'),

('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.login_users, pgcursus.require_authentication, pgcursus.salt_secret, pgcursus.set_credential
'),

-- Delegation tokens. The broker authorizes the client.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.login_tokens, pgcursus.create_delegation_token, pgcursus.change_delegation_token,
  pgcursus.list_delegation_tokens, pgcursus.expire_delegation_tokens
'),

('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.notify_brokers, pgcursus.listen_for_notifications,
  pgcursus.register_broker, pgcursus.unregister_broker, pgcursus.registered_brokers,
  pgcursus.cluster_state, pgcursus.cluster_partitions, pgcursus.elect_leader,
  pgcursus.group_lag_stats, pgcursus.topic_size_stats, pgcursus.postgresql_stats
'),

-- Configs, ACLs, quotas, offsets and transactions for Kafka and SRWV.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.set_topic_configs, pgcursus.topic_configs, pgcursus.broker_number, pgcursus.cluster_id,
  pgcursus.list_acl_entries, pgcursus.add_acl_entries, pgcursus.remove_acl_entries,
  pgcursus.list_client_quotas, pgcursus.set_client_quota, pgcursus.quota_config, pgcursus.set_quota_config,
  pgcursus.commit_group_offsets, pgcursus.fetch_group_offsets, pgcursus.describe_members, pgcursus.remove_group,
  pgcursus.init_producer_epoch, pgcursus.begin_next_transaction, pgcursus.end_producer_transaction, pgcursus.end_transaction_and_bump,
  pgcursus.append_in_transaction, pgcursus.add_transaction_offsets,
  pgcursus.list_transactional_ids, pgcursus.describe_transactional_ids, pgcursus.partition_producers,
  pgcursus.expire_groups, pgcursus.trim_partitions, pgcursus.partition_sizes
'),

-- These run with the privileges of the broker's role.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', 'pgcursus.terminate_stalled_sessions, pgcursus.broker_sessions'),

-- Transactions that must wait for the synchronous standbys.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', 'pgcursus.begin_durable_change, pgcursus.begin_durable_appends'),

-- Maintenance on request.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.compact_now, pgcursus.compaction_status, pgcursus.verify_logs
'),

-- Schema registry. The broker authorizes the client.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.register_schema, pgcursus.import_schema, pgcursus.referenced_schemas, pgcursus.schemas_to_compare, pgcursus.find_schema,
  pgcursus.schema_of_id, pgcursus.schema_id_of_guid, pgcursus.list_schemas, pgcursus.list_subjects,
  pgcursus.list_subject_versions, pgcursus.list_schema_referrers,
  pgcursus.delete_subject_versions, pgcursus.read_subject_settings, pgcursus.set_subject_settings
'),
('pgcursus_reader', 'SELECT', 'TABLE', 'pgcursus.schemas, pgcursus.subjects'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus.schema_id_of'),

-- SRWV cross-topic transactions.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.begin_srwv_transaction, pgcursus.add_srwv_transaction_write, pgcursus.srwv_transaction_topics, pgcursus.commit_srwv_transaction,
  pgcursus.abort_srwv_transaction, pgcursus.expire_srwv_transactions
'),

-- Share groups.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.share_member_heartbeat, pgcursus.share_member_acquire, pgcursus.share_member_acknowledge, pgcursus.describe_share_groups,
  pgcursus.queue_offsets, pgcursus.alter_queue_offsets, pgcursus.nack_record, pgcursus.set_queue_start, pgcursus.queue_settings_of,
  pgcursus.share_member_release
'),

-- The console. The broker authorizes the client.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.show_topic, pgcursus.show_records, pgcursus.show_groups, pgcursus.show_group, pgcursus.show_server,
  pgcursus.show_blockers, pgcursus.topic_ages, pgcursus.save_topic, pgcursus.reset_group_offsets, pgcursus.session_key
'),

-- Housekeeping.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.remove_old_logs, pgcursus.expire_group_members, pgcursus.trim_offset_commits,
  pgcursus.abort_overdue_transactions, pgcursus.clean_transactions, pgcursus.wake_listeners,
  pgcursus.expire_transactional_ids, pgcursus.expire_dead_brokers, pgcursus.retain_logs,
  pgcursus.compact_logs, pgcursus.expire_producers, pgcursus.expire_published_keys,
  pgcursus.maintain_storage_tables
'),
-- Key-value buckets.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.change_bucket, pgcursus.find_entries, pgcursus.create_bucket, pgcursus.delete_bucket, pgcursus.list_buckets,
  pgcursus.list_keys, pgcursus.entries_of_key, pgcursus.watch_start, pgcursus.changes_of_bucket, pgcursus.trim_buckets,
  pgcursus.expire_buckets
'),
('pgcursus_reader', 'SELECT', 'TABLE', 'pgcursus.kv'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus.kv_get, pgcursus.kv_history, pgcursus.kv_changes, pgcursus.kv_listen'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', 'pgcursus.kv_put, pgcursus.kv_delete, pgcursus.kv_purge'),

-- Objects.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.create_object_store, pgcursus.begin_object, pgcursus.append_to_object, pgcursus.finish_object, pgcursus.put_object,
  pgcursus.find_object, pgcursus.read_object, pgcursus.delete_object, pgcursus.list_objects, pgcursus.remove_objects
'),
('pgcursus_reader', 'SELECT', 'TABLE', 'pgcursus.objects'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus.object_get, pgcursus.object_parts'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', '
  pgcursus.object_put, pgcursus.object_begin, pgcursus.object_append, pgcursus.object_finish, pgcursus.object_delete
'),

-- The outbox relay.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.relay_outbox_records, pgcursus.relay_held_records, pgcursus.set_relay_idle, pgcursus.check_outbox_delay
'),
('pgcursus_broker', 'EXECUTE', 'PROCEDURE', 'pgcursus.drain_outbox'),
-- Broker startup.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', 'pgcursus.raise_sequences'),

('pgcursus_reader', 'SELECT', 'TABLE', '
  pgcursus.topics, pgcursus.partitions, pgcursus.records,
  pgcursus.groups, pgcursus.group_lag, pgcursus.queues, pgcursus.transactions, pgcursus.streams,
  pgcursus.nodes, pgcursus.partition_holders, pgcursus.help
'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', '
  pgcursus.read, pgcursus.read_text, pgcursus.read_json, pgcursus.offset_at, pgcursus.read_stream, pgcursus.listen,
  pgcursus.records, pgcursus.text_of, pgcursus.json_of
'),
-- Called by the public views.
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus.registered_brokers, pgcursus.other_headers, pgcursus.sql_may_read'),

-- consume() and take() also require the privilege to call read().
('pgcursus_writer', 'EXECUTE', 'FUNCTION', '
  pgcursus.publish, pgcursus.publish_batch, pgcursus.publish_now, pgcursus.publish_batch_now,
  pgcursus.outbox, pgcursus.remove_outbox,
  pgcursus.commit_offset, pgcursus.append_stream, pgcursus.consume, pgcursus.project,
  pgcursus.take, pgcursus.acknowledge, pgcursus.release, pgcursus.reject, pgcursus.extend
'),
-- Called by the SECURITY INVOKER functions, which accept any type or create triggers.
('pgcursus_writer', 'EXECUTE', 'FUNCTION', '
  pgcursus.bytes_of, pgcursus.bytes_of_each, pgcursus.enqueue_record, pgcursus.enqueue_record_batch, pgcursus.append_now,
  pgcursus.append_batch_now, pgcursus.append_to_stream, pgcursus.put_value,
  pgcursus.check_outbox, pgcursus.collect_rows, pgcursus.publish_rows
')
), roles (role, wanted) AS (
  SELECT r.rolname, 'pgcursus' || right(r.rolname, -length(p.prefix))
    FROM pg_namespace n
   CROSS JOIN LATERAL (
     SELECT CASE WHEN pg_get_userbyid(n.nspowner) ~ '^pgcursus(_.+)?_owner$' THEN left(pg_get_userbyid(n.nspowner), -6)
                 WHEN octet_length(current_database()) <= 40 THEN 'pgcursus_' || current_database()
                 ELSE 'pgcursus_' || md5(current_database())
            END AS prefix) p
    JOIN pg_roles r ON r.rolname IN (p.prefix || '_broker', p.prefix || '_reader', p.prefix || '_writer')
   WHERE n.nspname = 'pgcursus'
), schemas AS (
  SELECT n.oid, n.nspname, n.nspowner, n.nspacl FROM pg_namespace n WHERE n.nspname IN ('pgcursus', 'pgcursus_internal')
), objects (kind, name, identity, acl) AS (
  SELECT 'SCHEMA', n.nspname::text, n.nspname::text, coalesce(n.nspacl, acldefault('n', n.nspowner))
    FROM schemas n
  UNION ALL
  SELECT CASE c.relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, format('%I.%I', n.nspname, c.relname),
         format('%I.%I', n.nspname, c.relname),
         coalesce(c.relacl, acldefault(CASE c.relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", c.relowner))
    FROM pg_class c
    JOIN schemas n ON n.oid = c.relnamespace
   WHERE c.relkind IN ('r', 'p', 'v', 'S')
  UNION ALL
  SELECT CASE p.prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END, format('%I.%I', n.nspname, p.proname),
         p.oid::regprocedure::text,
         coalesce(p.proacl, acldefault('f', p.proowner))
    FROM pg_proc p
    JOIN schemas n ON n.oid = p.pronamespace
)
SELECT format('REVOKE ALL ON %s %s FROM PUBLIC', o.kind, o.identity) AS statement
  FROM objects o
 WHERE EXISTS (SELECT FROM aclexplode(o.acl) a WHERE a.grantee = 0)
 UNION ALL
-- Roles of an installation that this schema used to belong to.
SELECT DISTINCT format('REVOKE ALL ON %s %s FROM %I', o.kind, o.identity, g.rolname)
  FROM objects o
 CROSS JOIN LATERAL aclexplode(o.acl) a
  JOIN pg_roles g ON g.oid = a.grantee
 WHERE g.rolname ~ '^pgcursus(_.+)?_(broker|reader|writer)$' AND g.rolname NOT IN (SELECT r.role FROM roles r)
 UNION ALL
SELECT format('GRANT %s ON %s %s TO %I', w.privilege, w.kind, coalesce(o.identity, n.name), r.role)
  FROM wanted w
  JOIN roles r ON r.wanted = w.role
 CROSS JOIN LATERAL regexp_split_to_table(btrim(w.names, E' \n'), '[,[:space:]]+') AS n (name)
  LEFT JOIN objects o USING (kind, name)  -- for an unknown name, the GRANT fails and names it
 WHERE NOT EXISTS (SELECT
                     FROM aclexplode(o.acl) a
                    WHERE a.grantee = to_regrole(quote_ident(r.role)) AND a.privilege_type = w.privilege);
