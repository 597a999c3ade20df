/* Request handlers, grouped by source file. Each completes its call, possibly asynchronously. */
#ifndef PGCURSUS_PROTOCOL_KAFKA_APIS_H
#define PGCURSUS_PROTOCOL_KAFKA_APIS_H

struct kafka_call;

/* apis.c */
void kafka_handle_api_versions(struct kafka_call *call);

/* api_sasl.c */
void kafka_handle_sasl_handshake(struct kafka_call *call);
void kafka_handle_sasl_authenticate(struct kafka_call *call);

/* api_acls.c */
void kafka_handle_describe_acls(struct kafka_call *call);
void kafka_handle_create_acls(struct kafka_call *call);
void kafka_handle_delete_acls(struct kafka_call *call);

/* api_quotas.c */
void kafka_handle_describe_client_quotas(struct kafka_call *call);
void kafka_handle_alter_client_quotas(struct kafka_call *call);

/* api_credentials.c */
void kafka_handle_describe_user_scram_credentials(struct kafka_call *call);
void kafka_handle_alter_user_scram_credentials(struct kafka_call *call);

/* api_tokens.c */
void kafka_handle_create_delegation_token(struct kafka_call *call);
void kafka_handle_renew_delegation_token(struct kafka_call *call);
void kafka_handle_expire_delegation_token(struct kafka_call *call);
void kafka_handle_describe_delegation_token(struct kafka_call *call);

/* api_telemetry.c */
void kafka_handle_get_telemetry_subscriptions(struct kafka_call *call);
void kafka_handle_push_telemetry(struct kafka_call *call);

/* api_markers.c */
void kafka_handle_write_txn_markers(struct kafka_call *call);

/* api_produce.c */
void kafka_handle_produce(struct kafka_call *call);

/* api_transactions.c */
void kafka_handle_init_producer_id(struct kafka_call *call);
void kafka_handle_add_partitions_to_txn(struct kafka_call *call);
void kafka_handle_add_offsets_to_txn(struct kafka_call *call);
void kafka_handle_end_txn(struct kafka_call *call);

/* api_transaction_views.c */
void kafka_handle_list_transactions(struct kafka_call *call);
void kafka_handle_describe_transactions(struct kafka_call *call);
void kafka_handle_describe_producers(struct kafka_call *call);

/* api_fetch.c */
void kafka_handle_fetch(struct kafka_call *call);

/* api_offsets.c */
void kafka_handle_list_offsets(struct kafka_call *call);
void kafka_handle_offset_for_leader_epoch(struct kafka_call *call);

/* api_metadata.c */
void kafka_handle_metadata(struct kafka_call *call);
void kafka_handle_describe_cluster(struct kafka_call *call);
void kafka_handle_find_coordinator(struct kafka_call *call);

/* api_topic_partitions.c */
void kafka_handle_describe_topic_partitions(struct kafka_call *call);

/* api_replicas.c */
void kafka_handle_alter_partition_reassignments(struct kafka_call *call);
void kafka_handle_list_partition_reassignments(struct kafka_call *call);
void kafka_handle_elect_leaders(struct kafka_call *call);

/* api_quorum.c */
void kafka_handle_describe_quorum(struct kafka_call *call);

/* api_config_resources.c */
void kafka_handle_list_config_resources(struct kafka_call *call);

/* api_groups.c */
void kafka_handle_join_group(struct kafka_call *call);
void kafka_handle_sync_group(struct kafka_call *call);
void kafka_handle_heartbeat(struct kafka_call *call);
void kafka_handle_leave_group(struct kafka_call *call);

/* api_group_views.c */
void kafka_handle_list_groups(struct kafka_call *call);
void kafka_handle_describe_groups(struct kafka_call *call);

/* api_commits.c */
void kafka_handle_offset_commit(struct kafka_call *call);
void kafka_handle_txn_offset_commit(struct kafka_call *call);
void kafka_handle_offset_fetch(struct kafka_call *call);

/* api_share_groups.c */
void kafka_handle_consumer_group_heartbeat(struct kafka_call *call);
void kafka_handle_consumer_group_describe(struct kafka_call *call);
void kafka_handle_share_group_heartbeat(struct kafka_call *call);
void kafka_handle_share_group_describe(struct kafka_call *call);

/* api_streams_groups.c */
void kafka_handle_streams_group_heartbeat(struct kafka_call *call);
void kafka_handle_streams_group_describe(struct kafka_call *call);
void kafka_handle_streams_group_topology_description_update(struct kafka_call *call);

/* api_share_fetch.c */
void kafka_handle_share_fetch(struct kafka_call *call);
void kafka_handle_share_acknowledge(struct kafka_call *call);

/* api_share_offsets.c */
void kafka_handle_describe_share_group_offsets(struct kafka_call *call);
void kafka_handle_alter_share_group_offsets(struct kafka_call *call);
void kafka_handle_delete_share_group_offsets(struct kafka_call *call);

/* api_configs.c */
void kafka_handle_describe_configs(struct kafka_call *call);
void kafka_handle_alter_configs(struct kafka_call *call);
void kafka_handle_incremental_alter_configs(struct kafka_call *call);

/* api_logs.c */
void kafka_handle_delete_records(struct kafka_call *call);
void kafka_handle_describe_log_dirs(struct kafka_call *call);
void kafka_handle_alter_replica_log_dirs(struct kafka_call *call);

/* api_group_admin.c */
void kafka_handle_delete_groups(struct kafka_call *call);
void kafka_handle_offset_delete(struct kafka_call *call);

/* api_topics.c */
void kafka_handle_create_topics(struct kafka_call *call);
void kafka_handle_delete_topics(struct kafka_call *call);
void kafka_handle_create_partitions(struct kafka_call *call);

#endif
