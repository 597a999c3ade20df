-- All privileges on both schemas, as a query that returns the missing GRANT and REVOKE statements.
--
-- A broker runs the query at startup, after applying functions and views, and executes the result as the schema's
-- owner. This restores privileges after a restore without them, and removes those that ALTER DEFAULT PRIVILEGES has
-- added. An administrator's grants are kept, unless the object is private: internal, and not listed here. To run it by
-- hand, use psql and append \gexec.
--
-- A function name stands for all its overloads.
-- Role names stand for this installation's roles (see roles.sql); roles that do not exist are skipped.
--
-- pgcursus_broker can execute the functions that brokers call. It has no table privileges, except for reading the
-- schema history. pgcursus_reader can use the views and the functions that read, pgcursus_writer the functions that
-- write. PUBLIC cannot use the schemas. The administrative functions, such as set_user(), require membership in
-- pgcursus_owner or an explicit grant.

WITH administrative (names) AS (VALUES ('
  pgcursus_internal.create_topic_as, pgcursus_internal.alter_topic_as, pgcursus_internal.drop_topic_as,
  pgcursus_internal.create_bucket_as, pgcursus_internal.drop_bucket_as, pgcursus_internal.create_object_store_as,
  pgcursus_internal.reset_offset_as, pgcursus_internal.change_connector_as, pgcursus_internal.set_user_as,
  pgcursus_internal.drop_user_as, pgcursus_internal.add_acl_entry_as, pgcursus_internal.drop_acl_entry_as,
  pgcursus_internal.set_client_quota_as, pgcursus_internal.set_quota_config_as, pgcursus_internal.waive_acls_as,
  pgcursus_internal.waive_authentication_as, pgcursus_internal.set_audit_retention_as, pgcursus_internal.after_restore_as,
  pgcursus_internal.claim_remote_storage_as, pgcursus_internal.set_remote_delete_delay_as,
  pgcursus_internal.set_test_database_as, pgcursus_internal.erase_as
')), wanted (role, privilege, kind, names) AS (VALUES
-- Readers and writers use pgcursus_internal through the views and the SECURITY INVOKER functions.
('pgcursus_broker', 'USAGE', 'SCHEMA', 'pgcursus, pgcursus_internal'),
('pgcursus_reader', 'USAGE', 'SCHEMA', 'pgcursus, pgcursus_internal'),
('pgcursus_writer', 'USAGE', 'SCHEMA', 'pgcursus, pgcursus_internal'),

('pgcursus_broker', 'SELECT', 'TABLE', 'pgcursus_internal.schema_migrations, pgcursus_internal.schema_files'),

-- The public functions run as their caller, and pass its ticket to these; see verified_caller().
('pgcursus_reader', 'SELECT', 'TABLE', 'pgcursus_internal.caller_tickets'),
('pgcursus_writer', 'SELECT', 'TABLE', 'pgcursus_internal.caller_tickets'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.caller_ticket, pgcursus_internal.ticket_for, pgcursus_internal.read_as,
  pgcursus_internal.offset_at_as, pgcursus_internal.listen_as, pgcursus_internal.bytes_of,
  pgcursus_internal.key_of, pgcursus_internal.omitted, pgcursus_internal.outbox_states,
  pgcursus_internal.record_ranges_as, pgcursus_internal.next_batches_as, pgcursus_internal.batch_records_as,
  pgcursus_internal.read_stream_as, pgcursus_internal.decode_payload_as, pgcursus_internal.kv_changes_as,
  pgcursus_internal.kv_get_as, pgcursus_internal.kv_history_as, pgcursus_internal.kv_listen_as,
  pgcursus_internal.object_get_as, pgcursus_internal.object_parts_as, pgcursus_internal.read_snapshot_as,
  pgcursus_internal.partition_for_key_as
'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.caller_ticket, pgcursus_internal.ticket_for, pgcursus_internal.settle_receipts, pgcursus_internal.accept_deliveries,
  pgcursus_internal.consume_as, pgcursus_internal.end_batch, pgcursus_internal.commit_offset_as, pgcursus_internal.take_as, pgcursus_internal.queues_with_work_as,
  pgcursus_internal.settle_dead_letters_as, pgcursus_internal.configure_queue_as, pgcursus_internal.change_job_as,
  pgcursus_internal.cancel_jobs_as, pgcursus_internal.change_jobs_as,
  pgcursus_internal.cancel_delayed_as, pgcursus_internal.publish_status_as,
  pgcursus_internal.object_begin_as, pgcursus_internal.object_append_as, pgcursus_internal.object_finish_as,
  pgcursus_internal.object_put_as, pgcursus_internal.object_delete_as, pgcursus_internal.pending_records_as,
  pgcursus_internal.reset_topics_as
'),

-- The administrative functions call these, which check the grant on the public function; see authorize_administrator().
('pgcursus_reader', 'EXECUTE', 'FUNCTION', (TABLE administrative)),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', (TABLE administrative)),
('pgcursus_broker', 'SELECT', 'TABLE', 'pgcursus_internal.caller_tickets'),
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.caller_ticket, pgcursus_internal.ticket_for, pgcursus_internal.set_client_quota_as,
  pgcursus_internal.set_quota_config_as, pgcursus_internal.create_bucket_as, pgcursus_internal.drop_bucket_as,
  pgcursus_internal.create_object_store_as
'),

-- Called by the public views.
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.group_state, pgcursus_internal.count_live_members, pgcursus_internal.visible_members'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.partition_end, pgcursus_internal.check_storage_snapshot'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.count_jobs, pgcursus_internal.topics_of_group, pgcursus_internal.visible_owners'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.visible_unread_time'),

-- Leader epochs and high watermarks.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.check_log_epoch, pgcursus_internal.leader_epochs, pgcursus_internal.offsets_for_leader_epochs, pgcursus_internal.await_replication,
  pgcursus_internal.advance_high_watermarks, pgcursus_internal.hold_high_watermarks, pgcursus_internal.find_unreplicated
'),

('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.append, pgcursus_internal.check_standbys, pgcursus_internal.fetch_batches,
  pgcursus_internal.fetch_tails,
  pgcursus_internal.partition_bounds, pgcursus_internal.poll_partitions, pgcursus_internal.trim_unnotified_writes,
  pgcursus_internal.offset_appended_at, pgcursus_internal.log_version,
  pgcursus_internal.await_partition, pgcursus_internal.adopt_partition_lock, pgcursus_internal.free_partitions,
  pgcursus_internal.append_transactional, pgcursus_internal.lock_changes,
  pgcursus_internal.init_producer_id, pgcursus_internal.begin_transaction, pgcursus_internal.add_crs2_transaction_offsets,
  pgcursus_internal.end_transaction, pgcursus_internal.transaction_status, pgcursus_internal.list_transactions, pgcursus_internal.transactional_id_of,
  pgcursus_internal.topic_definition, pgcursus_internal.describe_topic, pgcursus_internal.list_topics,
  pgcursus_internal.register_group, pgcursus_internal.register_configured_group, pgcursus_internal.join_group, pgcursus_internal.sync_group, pgcursus_internal.leave_group,
  pgcursus_internal.require_acls, pgcursus_internal.group_topic_policies, pgcursus_internal.closed_topic_policies,
  pgcursus_internal.check_group_topic, pgcursus_internal.group_topics, pgcursus_internal.describe_group, pgcursus_internal.list_groups, pgcursus_internal.record_heartbeats,
  pgcursus_internal.check_clock,
  pgcursus_internal.commit_offsets, pgcursus_internal.validate_commit, pgcursus_internal.committed_offsets, pgcursus_internal.fetch_offset,
  pgcursus_internal.append_events, pgcursus_internal.read_stream_page, pgcursus_internal.stream_version, pgcursus_internal.store_snapshot,
  pgcursus_internal.stream_snapshot, pgcursus_internal.aggregate_proof, pgcursus_internal.aggregate_range
'),

('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.store_topic_defaults, pgcursus_internal.topic_warning, pgcursus_internal.delete_topic, pgcursus_internal.truncate_topic
'),

('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.classic_group_join_member, pgcursus_internal.classic_group_sync_member, pgcursus_internal.classic_group_sync_late, pgcursus_internal.classic_group_record_heartbeat, pgcursus_internal.classic_group_remove_members,
  pgcursus_internal.describe_groups_with_members, pgcursus_internal.group_generation, pgcursus_internal.list_group_offsets,
  pgcursus_internal.is_group_member,
  pgcursus_internal.find_offsets, pgcursus_internal.add_partitions, pgcursus_internal.find_topics, pgcursus_internal.record_rules,
  pgcursus_internal.preferred_leaders, pgcursus_internal.replica_assignments, pgcursus_internal.source_policy,
  pgcursus_internal.salted_log_id, pgcursus_internal.salted_log_ids
'),

('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.login_users, pgcursus_internal.require_authentication, pgcursus_internal.salt_secret,
  pgcursus_internal.set_credential, pgcursus_internal.delete_credential
'),

-- Delegation tokens. The broker authorizes the client.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.create_delegation_token, pgcursus_internal.delegation_token_state,
  pgcursus_internal.change_delegation_token,
  pgcursus_internal.list_delegation_tokens, pgcursus_internal.expire_delegation_tokens
'),

('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.notify_brokers, pgcursus_internal.listen_for_notifications,
  pgcursus_internal.register_broker, pgcursus_internal.unregister_broker, pgcursus_internal.registered_brokers,
  pgcursus_internal.live_incarnations, pgcursus_internal.release_disk_reserve, pgcursus_internal.report_failed_write,
  pgcursus_internal.report_broker_activity, pgcursus_internal.broker_stats, pgcursus_internal.schedule_stats,
  pgcursus_internal.cluster_state, pgcursus_internal.cluster_partitions, pgcursus_internal.elect_leader,
  pgcursus_internal.group_lag_stats, pgcursus_internal.group_stats, pgcursus_internal.topic_size_stats, pgcursus_internal.postgresql_stats
'),

-- Configs, ACLs, quotas, offsets and transactions for Kafka and SRWV.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.topic_configs, pgcursus_internal.broker_number, pgcursus_internal.cluster_id,
  pgcursus_internal.report_durable_copies,
  pgcursus_internal.assign_replicas, pgcursus_internal.metadata_position, pgcursus_internal.groups_with_configs,
  pgcursus.list_acl_entries, pgcursus_internal.add_acl_entries, pgcursus_internal.remove_acl_entries,
  pgcursus_internal.list_metrics_subscriptions, pgcursus_internal.set_metrics_subscription,
  pgcursus_internal.list_broker_configs, pgcursus_internal.set_broker_configs,
  pgcursus_internal.list_client_quotas, pgcursus.set_client_quota, pgcursus_internal.quota_config, pgcursus.set_quota_config,
  pgcursus_internal.commit_group_offsets, pgcursus_internal.offsets_version, pgcursus_internal.keep_group_offsets,
  pgcursus_internal.fetch_group_offsets, pgcursus_internal.remove_group, pgcursus_internal.delete_group,
  pgcursus_internal.group_deletion_effects, pgcursus_internal.topic_deletion_effects, pgcursus_internal.trim_effects,
  pgcursus_internal.rights_snapshot, pgcursus_internal.user_change_snapshot, pgcursus_internal.show_acl_entries,
  pgcursus_internal.acl_entry_problems,
  pgcursus_internal.init_producer_epoch, pgcursus_internal.begin_next_transaction, pgcursus_internal.end_producer_transaction, pgcursus_internal.end_transaction_and_bump,
  pgcursus_internal.append_many, pgcursus_internal.append_in_transactions, pgcursus_internal.add_transaction_offsets,
  pgcursus_internal.list_transactional_ids, pgcursus_internal.describe_transactional_ids, pgcursus_internal.find_partition_transaction, pgcursus_internal.abort_for_operator,
  pgcursus_internal.partition_producers,
  pgcursus_internal.expire_groups, pgcursus_internal.trim_partitions, pgcursus_internal.erase_for_client, pgcursus_internal.partition_sizes
'),

-- These run with the privileges of the broker's role.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.terminate_stalled_sessions, pgcursus_internal.broker_sessions'),

-- The audit log. No role is granted the view, or a function that could erase recent events.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.set_client, pgcursus_internal.client_audit_events, pgcursus_internal.record_audit_events,
  pgcursus_internal.expire_audit_events, pgcursus_internal.remove_offsets
'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.audit_outbox'),

-- The state that notifications refer to.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.claim_push, pgcursus_internal.check_push_owner, pgcursus_internal.latest_push_claim,
  pgcursus_internal.has_generation_ended, pgcursus_internal.current_log_epoch
'),

-- Connectors. The owner of a table or function grants it to connectors; administrators manage them.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.change_connector, pgcursus_internal.list_connectors, pgcursus_internal.claim_connector,
  pgcursus_internal.run_connector_step, pgcursus_internal.terminate_overdue_connectors, pgcursus_internal.fail_overdue_connector,
  pgcursus_internal.connector_effects, pgcursus_internal.lock_class
'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', '
  pgcursus.grant_connector_source, pgcursus.revoke_connector_source, pgcursus.grant_connector_sink, pgcursus.revoke_connector_sink,
  pgcursus_internal.set_connector_gateway, pgcursus_internal.begin_connector_grant, pgcursus_internal.connector_gateways,
  pgcursus_internal.check_connector_step, pgcursus_internal.take_table_rows, pgcursus_internal.table_rows_statement,
  pgcursus_internal.source_batch_bytes, pgcursus_internal.table_inspection_statement, pgcursus_internal.source_order
'),

-- Tiered storage.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.check_remote_store, pgcursus_internal.remote_work_due, pgcursus_internal.begin_transfer,
  pgcursus_internal.finish_upload, pgcursus_internal.finish_offload, pgcursus_internal.begin_deletions, pgcursus_internal.finish_deletions
'),
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.remote_storage_stats, pgcursus_internal.choose_probe_object, pgcursus_internal.compare_remote_objects,
  pgcursus_internal.show_remote_files
'),
('pgcursus_reader', 'SELECT', 'TABLE', 'pgcursus.remote_files'),

-- Limits.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.store_broker_limits, pgcursus_internal.storage_status'),

-- Transactions that must wait for the synchronous standbys.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.begin_durable_change, pgcursus_internal.begin_durable_appends'),

-- Maintenance on request.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.compact_now, pgcursus_internal.compaction_status, pgcursus_internal.verify_logs
'),

-- Schema registry. The broker authorizes the client.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.reserve_schema_id,
  pgcursus_internal.register_schema, pgcursus_internal.import_schema, pgcursus_internal.referenced_schemas, pgcursus_internal.schemas_to_compare, pgcursus_internal.find_schema,
  pgcursus_internal.schema_of_id, pgcursus_internal.schema_id_of_guid, pgcursus_internal.list_schemas, pgcursus_internal.list_subjects,
  pgcursus_internal.schemas_of_payloads, pgcursus_internal.show_subjects, pgcursus_internal.show_subject,
  pgcursus_internal.list_subject_versions, pgcursus_internal.list_schema_referrers,
  pgcursus_internal.delete_subject_versions, pgcursus_internal.read_subject_settings, pgcursus_internal.set_subject_settings
'),
('pgcursus_reader', 'SELECT', 'TABLE', 'pgcursus.schemas, pgcursus.subjects'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus.schema_id_of, pgcursus.decode_payload'),

-- SRWV cross-topic transactions.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.begin_srwv_transaction, pgcursus_internal.add_srwv_transaction_write, pgcursus_internal.srwv_transaction_topics, pgcursus_internal.commit_srwv_transaction,
  pgcursus_internal.abort_srwv_transaction, pgcursus_internal.expire_srwv_transactions
'),

-- Consumer groups (KIP-848).
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.consumer_group_heartbeat, pgcursus_internal.describe_consumer_groups, pgcursus_internal.offset_fetch_error
'),

-- Streams groups.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.streams_group_heartbeat, pgcursus_internal.describe_streams_groups'),

-- Share groups.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.share_member_heartbeat, pgcursus_internal.share_member_acquire, pgcursus_internal.share_member_acknowledge, pgcursus_internal.describe_share_groups,
  pgcursus_internal.queue_offsets, pgcursus_internal.alter_queue_offsets, pgcursus_internal.nack_record, pgcursus_internal.set_group_configs, pgcursus_internal.list_group_configs,
  pgcursus_internal.share_member_release, pgcursus_internal.fetch_job_copies,
  pgcursus_internal.queue_worker_acquire, pgcursus_internal.queue_worker_settle
'),
('pgcursus_reader', 'SELECT', 'TABLE', 'pgcursus.dead_letters, pgcursus.jobs, pgcursus.job_attempts, pgcursus.queue_backlogs, pgcursus.queue_configs'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', '
  pgcursus.job_status, pgcursus_internal.job_status_as, pgcursus_internal.show_queue_configs, pgcursus_internal.visible_jobs,
  pgcursus.list_jobs, pgcursus_internal.list_jobs_as, pgcursus.describe_job, pgcursus_internal.describe_job_as,
  pgcursus_internal.visible_backlogs, pgcursus_internal.visible_history, pgcursus_internal.visible_unrelayed_letters,
  pgcursus_internal.dead_letter_id, pgcursus_internal.is_dead_letter
'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', '
  pgcursus.configure_queue, pgcursus.retry, pgcursus.postpone, pgcursus.isolate, pgcursus.redrive, pgcursus.discard,
  pgcursus.cancel_job, pgcursus.cancel_jobs, pgcursus.run_job_now, pgcursus.change_jobs
'),

-- The management API's routes for buckets and objects. The broker authorizes the client.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.show_buckets, pgcursus_internal.show_keys, pgcursus_internal.show_key_history,
  pgcursus_internal.show_stores, pgcursus_internal.show_objects, pgcursus_internal.show_object_part,
  pgcursus_internal.show_value_part, pgcursus_internal.show_bucket_changes, pgcursus_internal.save_object_part,
  pgcursus_internal.change_key_at_revision, pgcursus_internal.delete_key_audited, pgcursus_internal.delete_object_audited,
  pgcursus_internal.bucket_deletion_effects
'),

-- The console. The broker authorizes the client.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.topic_change_effects, pgcursus_internal.alter_topic_as_shown,
  pgcursus_internal.show_topic, pgcursus_internal.show_records, pgcursus_internal.choose_page_rows, pgcursus_internal.show_groups, pgcursus_internal.show_group, pgcursus_internal.show_server,
  pgcursus_internal.show_blockers, pgcursus_internal.topic_ages, pgcursus_internal.save_topic, pgcursus_internal.reset_group_offsets,
  pgcursus_internal.begin_console_session, pgcursus_internal.console_session_exists, pgcursus_internal.end_console_session
'),
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.delete_shown_topic, pgcursus_internal.truncate_shown_topic, pgcursus_internal.delete_shown_bucket,
  pgcursus_internal.show_queues, pgcursus_internal.show_queue, pgcursus_internal.show_jobs, pgcursus_internal.find_dead_letter_topic,
  pgcursus_internal.show_dead_letters, pgcursus_internal.show_job, pgcursus_internal.show_attempts,
  pgcursus_internal.change_client_jobs, pgcursus_internal.pause_queue, pgcursus_internal.limit_queue,
  pgcursus_internal.scheduled_topics, pgcursus_internal.show_schedules,
  pgcursus_internal.check_names_exist, pgcursus_internal.existing_acl_names
'),

-- `pgcursus doctor`, and the warnings in the log.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.check_installation, pgcursus_internal.check_server_settings, pgcursus_internal.find_lock_holders
'),

-- Users and the audit log in the console and the CLI. The broker admits only administrators.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.show_users, pgcursus_internal.save_user, pgcursus_internal.amend_user, pgcursus_internal.delete_user,
  pgcursus_internal.show_audit_events
'),

-- Housekeeping.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.remove_old_logs, pgcursus_internal.expire_group_members, pgcursus_internal.trim_offset_commits,
  pgcursus_internal.abort_overdue_transactions, pgcursus_internal.clean_transactions, pgcursus_internal.wake_listeners,
  pgcursus_internal.housekeeping_tasks, pgcursus_internal.dormant_housekeeping_tasks, pgcursus_internal.run_housekeeping_task,
  pgcursus_internal.plan_housekeeping,
  pgcursus_internal.store_housekeeping_settings,
  pgcursus_internal.expire_transactional_ids, pgcursus_internal.expire_dead_brokers, pgcursus_internal.retain_logs,
  pgcursus_internal.compact_logs, pgcursus_internal.expire_producers, pgcursus_internal.expire_published_keys,
  pgcursus_internal.maintain_storage_tables, pgcursus_internal.expire_job_states, pgcursus_internal.expire_job_history, pgcursus_internal.clean_queues,
  pgcursus_internal.wake_limited_queues
'),
-- Key-value buckets.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.change_bucket, pgcursus_internal.find_entries, pgcursus.create_bucket, pgcursus.drop_bucket, pgcursus_internal.list_buckets,
  pgcursus_internal.list_keys, pgcursus_internal.entries_of_key, pgcursus_internal.watch_start, pgcursus_internal.changes_of_bucket, pgcursus_internal.trim_buckets,
  pgcursus_internal.expire_buckets
'),
('pgcursus_reader', 'SELECT', 'TABLE', 'pgcursus.kv'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus.kv_get, pgcursus.kv_history, pgcursus.kv_changes, pgcursus.kv_listen'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', 'pgcursus.kv_put, pgcursus.kv_delete, pgcursus.kv_purge'),

-- Objects.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus.create_object_store, pgcursus_internal.begin_object, pgcursus_internal.append_to_object, pgcursus_internal.finish_object, pgcursus_internal.put_object,
  pgcursus_internal.find_object, pgcursus_internal.read_object, pgcursus_internal.delete_object, pgcursus_internal.list_objects, pgcursus_internal.remove_objects
'),
('pgcursus_reader', 'SELECT', 'TABLE', 'pgcursus.objects'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus.object_get, pgcursus.object_parts'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', '
  pgcursus.object_put, pgcursus.object_begin, pgcursus.object_append, pgcursus.object_finish, pgcursus.object_delete
'),

-- Testing applications. The last two work only after the owner has called set_test_database().
('pgcursus_writer', 'EXECUTE', 'FUNCTION', 'pgcursus.pending_records, pgcursus.relay_outbox, pgcursus.reset_topics'),

-- The outbox relay.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.try_become_relay, pgcursus_internal.run_relay'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', 'pgcursus.relay_status'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', 'pgcursus.relay_status'),
('pgcursus_broker', 'EXECUTE', 'PROCEDURE', 'pgcursus.drain_outbox'),
('pgcursus_broker', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.relay_outbox_records, pgcursus_internal.relay_held_records, pgcursus_internal.check_outbox_delay,
  pgcursus_internal.deliver_due_records
'),
-- Delayed delivery.
('pgcursus_reader', 'SELECT', 'TABLE', 'pgcursus.delayed'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', 'pgcursus.cancel_delayed, pgcursus.publish_status'),
-- Recurring jobs.
('pgcursus_reader', 'SELECT', 'TABLE', 'pgcursus.schedules'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', '
  pgcursus.schedule, pgcursus.unschedule, pgcursus_internal.schedule_as, pgcursus_internal.unschedule_as
'),
-- Broker startup.
('pgcursus_broker', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.raise_sequences, pgcursus_internal.damaged_objects'),

('pgcursus_reader', 'SELECT', 'TABLE', '
  pgcursus.topics, pgcursus.partitions, pgcursus.records, pgcursus.raw_records,
  pgcursus.groups, pgcursus.members, pgcursus.group_lag, pgcursus.queues, pgcursus.transactions, pgcursus.streams,
  pgcursus.brokers, pgcursus.partition_holders, pgcursus.outboxes, pgcursus.help
'),
('pgcursus_reader', 'EXECUTE', 'FUNCTION', '
  pgcursus.read, pgcursus.read_text, pgcursus.read_json, pgcursus.offset_at, pgcursus.read_stream, pgcursus.listen,
  pgcursus.read_snapshot, pgcursus.records, pgcursus.text_of, pgcursus.json_of, pgcursus.version, pgcursus.partition_for_key
'),
-- Called by the public views.
('pgcursus_reader', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.registered_brokers, pgcursus_internal.other_headers, pgcursus_internal.is_authorized,
  pgcursus_internal.unpack_arrays, pgcursus_internal.fail_unsupported_codec, pgcursus_internal.earliest_due_time,
  pgcursus_internal.fail_offloaded_record
'),
-- The view's rule rejects an INSERT with the advice to call publish(). Without these, the error would be "permission denied".
('pgcursus_writer', 'INSERT', 'TABLE', 'pgcursus.records, pgcursus.raw_records'),
('pgcursus_writer', 'EXECUTE', 'FUNCTION', 'pgcursus_internal.reject_record_change'),

-- consume() and take() also require the privilege to call read().
('pgcursus_writer', 'EXECUTE', 'FUNCTION', '
  pgcursus.publish, pgcursus.publish_batch, pgcursus.publish_many, pgcursus.publish_now, pgcursus.publish_batch_now,
  pgcursus.outbox, pgcursus.drop_outbox, pgcursus.append_stream_batch, pgcursus.save_snapshot,
  pgcursus.commit_offset, pgcursus.append_stream, pgcursus.lock_streams, pgcursus.consume, pgcursus.project,
  pgcursus.take, pgcursus.queues_with_work, pgcursus.acknowledge, pgcursus.release, pgcursus.reject, pgcursus.extend
'),
-- Called by the SECURITY INVOKER functions, which accept any type or create triggers.
('pgcursus_writer', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.bytes_of, pgcursus_internal.bytes_of_each, pgcursus_internal.enqueue_record, pgcursus_internal.enqueue_record_batch, pgcursus_internal.append_now,
  pgcursus_internal.append_batch_now, pgcursus_internal.append_to_stream, pgcursus_internal.lock_stream_partitions, pgcursus_internal.change_key,
  pgcursus_internal.prepare_outbox, pgcursus_internal.prepare_outbox_removal, pgcursus_internal.publish_rows,
  pgcursus_internal.append_batch_to_stream, pgcursus_internal.save_snapshot_as,
  pgcursus_internal.fail_unnamed_payload, pgcursus_internal.kv_operation, pgcursus_internal.publish_many_as,
  pgcursus_internal.key_of, pgcursus_internal.restore_lastval, pgcursus_internal.expects_open_topics
'),

-- A role that writes to a table with an outbox evaluates the conditions of its triggers, and may then call lastval(). It
-- cannot name these objects without USAGE on the schema, and they publish nothing; see outbox/table_triggers.sql.
('public', 'EXECUTE', 'FUNCTION', '
  pgcursus_internal.outbox_queries, pgcursus_internal.convert_row, pgcursus_internal.stage_change,
  pgcursus_internal.stage_truncation, pgcursus_internal.read_removed_keys, pgcursus_internal.saved_lastval
'),
('public', 'SELECT', 'SEQUENCE', 'pgcursus_internal.restored_lastval'),
('public', 'UPDATE', 'SEQUENCE', 'pgcursus_internal.restored_lastval')
), schemas AS (
  SELECT n.oid, n.nspname, n.nspowner, n.nspacl, pg_get_userbyid(n.nspowner) AS owner,
         obj_description(n.oid, 'pg_namespace') AS comment
    FROM pg_namespace n
   WHERE n.nspname IN ('pgcursus', 'pgcursus_internal')
), known_roles AS (
  SELECT r.oid, r.rolname, m[1] AS prefix, 'pgcursus' || m[2] AS wanted
    FROM pg_roles r, regexp_match(r.rolname, '^(pgcursus(?:_.+)?)(_broker|_reader|_writer)$') m
   WHERE m IS NOT NULL
), choice AS (
  -- The choice is recorded in a comment, which a dump has even without data and privileges. It does not apply to a copy
  -- that an unrelated user has restored. Without an owner role, which roles.sql claims, the comment also has the
  -- database's OID.
  SELECT k.prefix, format('Roles: %s_*. Owner: %s', k.prefix, n.owner) || CASE p.priority WHEN 1 THEN '' ELSE d.mark END AS comment
    FROM schemas n
    JOIN (SELECT oid, datname, '. Database: ' || oid AS mark FROM pg_database) d ON d.datname = current_database()
   CROSS JOIN known_roles k
   CROSS JOIN LATERAL (SELECT k.oid IN (SELECT a.grantee FROM aclexplode(n.nspacl) a)) AS g (is_granted)
   CROSS JOIN LATERAL (
     SELECT CASE WHEN n.owner ~ '^pgcursus(_.+)?_owner$' THEN CASE WHEN n.owner = k.prefix || '_owner' THEN 1 END
                 WHEN EXISTS (SELECT FROM pg_roles o
                               WHERE regexp_replace(n.comment, '[.] Database: [0-9]+$', '') = format('Roles: %s_*. Owner: %s', k.prefix, o.rolname)
                                 AND pg_has_role(n.nspowner, o.oid, 'MEMBER')) THEN 2
                 WHEN k.prefix = 'pgcursus_' || CASE WHEN octet_length(d.datname) <= 40 THEN d.datname ELSE md5(d.datname) END THEN 3
                 -- Without a comment, the roles that have privileges, unless they belong to another installation.
                 WHEN g.is_granted AND pg_has_role(n.nspowner, to_regrole(quote_ident(k.prefix || '_owner')), 'MEMBER') IS NOT FALSE THEN 4
            END AS priority) p
   WHERE n.nspname = 'pgcursus_internal' AND p.priority IS NOT NULL
     -- A copy or a new installation does not get roles that another database uses. A dump may lack the comment.
     AND (p.priority = 1
          OR g.is_granted AND coalesce(n.comment LIKE '%' || d.mark, p.priority = 3)
          OR NOT EXISTS (SELECT FROM known_roles o JOIN pg_shdepend s ON s.refobjid = o.oid
                          WHERE o.prefix = k.prefix AND s.refclassid = 'pg_authid'::regclass
                            AND s.classid = 'pg_namespace'::regclass AND s.dbid <> d.oid))
   ORDER BY p.priority, k.prefix
   LIMIT 1
), listed AS (
  SELECT w.role, w.privilege, w.kind, n.name
    FROM wanted w, unnest(regexp_split_to_array(btrim(w.names, E' \n'), E'[, \n]+')) AS n (name)
), objects AS (
  SELECT o.kind, format('%I.%I', n.nspname, o.name) AS name, o.identity, o.acl, n.nspowner AS owner,
         o.kind = 'TYPE' OR n.nspname = 'pgcursus_internal'
           AND (o.kind, format('%I.%I', n.nspname, o.name)) NOT IN (SELECT l.kind, l.name FROM listed l) AS is_private,
         -- Created by this transaction; see prepare.sql.
         coalesce(current_setting('pgcursus.old_objects', true), '') <> ''
           AND o.oid NOT IN (SELECT unnest(nullif(current_setting('pgcursus.old_objects', true), '')::oid[])) AS is_new
    FROM (SELECT CASE c.relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, c.oid, c.relnamespace, c.relname, c.oid::regclass::text, c.relacl
            FROM pg_class c
           WHERE c.relkind IN ('r', 'p', 'v', 'm', 'S') AND c.relnamespace = ANY (ARRAY(SELECT n.oid FROM schemas n))
           UNION ALL
          SELECT CASE p.prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END, p.oid, p.pronamespace, p.proname,
                 p.oid::regprocedure::text, coalesce(p.proacl, acldefault('f', p.proowner))
            FROM pg_proc p
           WHERE p.pronamespace = ANY (ARRAY(SELECT n.oid FROM schemas n))
           UNION ALL
          SELECT 'TYPE', t.oid, t.typnamespace, t.typname, t.oid::regtype::text, t.typacl
            FROM pg_type t
           WHERE t.typacl IS NOT NULL) o (kind, oid, schema, name, identity, acl)
    JOIN schemas n ON n.oid = o.schema
   UNION ALL
  SELECT 'SCHEMA', n.nspname, n.nspname, n.nspacl, n.nspowner, false, false FROM schemas n
), held AS (
  SELECT o.*, a.grantee, a.privilege_type AS privilege FROM objects o, aclexplode(o.acl) a WHERE a.grantee <> o.owner
), needed AS (
  SELECT l.kind, l.name, r.oid AS grantee, l.privilege
    FROM listed l
    JOIN known_roles r ON r.wanted = l.role AND r.prefix = (SELECT c.prefix FROM choice c)
   UNION ALL
  SELECT l.kind, l.name, 0, l.privilege FROM listed l WHERE l.role = 'public'
   UNION ALL
  SELECT o.kind, o.name, 0, 'USAGE' FROM objects o WHERE o.kind = 'TYPE'
), inherited AS (
  -- A privilege on most private tables or functions comes from the default privileges of an earlier installation or a
  -- restore. The role then has it on the public objects for the same reason.
  SELECT h.grantee, h.privilege
    FROM held h
   WHERE h.is_private AND NOT h.is_new AND h.kind IN ('TABLE', 'FUNCTION')
   GROUP BY h.grantee, h.privilege, h.kind
  HAVING count(*) * 2 > (SELECT count(*) FROM objects o WHERE o.is_private AND NOT o.is_new AND o.kind = h.kind)
), extra AS (
  SELECT h.kind, h.name, h.identity, h.grantee, h.privilege,
         h.grantee = 0 OR h.is_private OR h.is_new OR (h.grantee, h.privilege) IN (TABLE inherited)
           -- Roles of an installation that this schema used to belong to.
           OR h.grantee IN (SELECT r.oid FROM known_roles r WHERE r.prefix NOT IN (SELECT c.prefix FROM choice c)) AS is_wrong
    FROM held h
   WHERE (h.kind, h.name, h.grantee, h.privilege) NOT IN (TABLE needed)
), granted_sources AS MATERIALIZED (
  -- The source code of the public objects that an administrator has granted.
  SELECT e.grantee,
         CASE WHEN e.kind = 'TABLE' THEN
                (WITH RECURSIVE views (oid) AS (  -- the view, and those that it reads
                   SELECT e.identity::regclass::oid
                    UNION
                   SELECT d.refobjid
                     FROM views v
                     JOIN pg_rewrite w ON w.ev_class = v.oid
                     JOIN pg_depend d ON (d.classid, d.objid) = ('pg_rewrite'::regclass, w.oid)
                    WHERE d.refclassid = 'pg_class'::regclass)
                 SELECT string_agg(pg_get_viewdef(v.oid), ' ') FROM views v)
              ELSE (SELECT p.prosrc FROM pg_proc p WHERE p.oid = e.identity::regprocedure AND NOT p.prosecdef) END AS body
    FROM extra e
   WHERE e.kind IN ('TABLE', 'FUNCTION') AND e.name LIKE 'pgcursus.%' AND NOT e.is_wrong
), helpers AS MATERIALIZED (
  -- The functions that a public object may have begun to call in this upgrade. The conversions give access to nothing.
  SELECT o.kind, o.name
    FROM objects o
   WHERE o.is_new AND NOT o.is_private AND o.name LIKE 'pgcursus_internal.%'
      OR o.name IN ('pgcursus.text_of', 'pgcursus_internal.bytes_of') AND EXISTS (SELECT FROM objects n WHERE n.is_new)
), carried AS (
  -- An upgrade keeps an administrator's grant on a public object usable, by granting the new helpers that it needs.
  SELECT DISTINCT o.kind, o.name, s.grantee, CASE o.kind WHEN 'TABLE' THEN 'SELECT' WHEN 'SCHEMA' THEN 'USAGE' ELSE 'EXECUTE' END
    FROM granted_sources s
    JOIN helpers n ON strpos(s.body, split_part(n.name, '.', 2) || '(') > 0
                   OR n.name = 'pgcursus_internal.bytes_of' AND strpos(s.body, 'key_of(') > 0
    JOIN objects o ON (o.kind, o.name) = (n.kind, n.name)
                   OR s.body LIKE '%caller_ticket%'
                      AND o.name IN ('pgcursus_internal', 'pgcursus_internal.caller_tickets', 'pgcursus_internal.caller_ticket',
                                     'pgcursus_internal.ticket_for')
)
SELECT format('REVOKE %s ON %s %s FROM %s CASCADE', string_agg(DISTINCT e.privilege, ', '), e.kind, e.identity,
              CASE e.grantee WHEN 0 THEN 'PUBLIC' ELSE e.grantee::regrole::text END) AS statement,
       -- The installation's own roles lose the privileges that only an earlier release has needed.
       e.grantee IN (SELECT r.oid FROM known_roles r JOIN choice c USING (prefix)) AS revokes_from_own_role
  FROM extra e
 WHERE e.is_wrong
    OR e.kind = 'SCHEMA' AND e.grantee IN (SELECT i.grantee FROM inherited i
                                           EXCEPT SELECT k.grantee FROM extra k WHERE k.kind <> 'SCHEMA' AND NOT k.is_wrong)
 GROUP BY e.kind, e.identity, e.grantee
 UNION ALL
SELECT format('GRANT %s ON %s %s TO %s', n.privilege, n.kind, coalesce(o.identity, n.name),
              CASE n.grantee WHEN 0 THEN 'PUBLIC' ELSE n.grantee::regrole::text END), false
  FROM (TABLE needed UNION TABLE carried) n
  LEFT JOIN objects o USING (kind, name)  -- for an unknown name, the GRANT fails and names it
 WHERE NOT EXISTS (SELECT FROM aclexplode(o.acl) a WHERE a.grantee = n.grantee AND a.privilege_type = n.privilege)
 UNION ALL
SELECT format('COMMENT ON SCHEMA %I IS %L', n.nspname, c.comment), false
  FROM schemas n
  JOIN pg_database d ON d.datname = current_database()
 -- Without roles, the comment only tells prepare.sql that this database is no copy. An administrator's comment then stays.
 CROSS JOIN LATERAL (
   SELECT coalesce((SELECT k.comment FROM choice k),
                   CASE WHEN n.comment IS NULL OR n.comment LIKE 'Roles: %'
                        THEN format('Roles: none. Owner: %s. Database: %s', n.owner, d.oid) END,
                   n.comment) AS comment) c
 WHERE n.nspname = 'pgcursus_internal' AND n.comment IS DISTINCT FROM c.comment;
