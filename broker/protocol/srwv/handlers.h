/* Request handlers, grouped by source file. Each completes its call, possibly asynchronously. */
#ifndef PGCURSUS_PROTOCOL_SRWV_HANDLERS_H
#define PGCURSUS_PROTOCOL_SRWV_HANDLERS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct srwv_call;
struct srwv_client;

/* op_connection.c */
void srwv_handle_ping(struct srwv_call *call);
void srwv_handle_authenticate(struct srwv_call *call);

/* op_cluster.c */
void srwv_handle_get_metadata(struct srwv_call *call);
void srwv_handle_find_coordinator(struct srwv_call *call);
void srwv_handle_get_cluster_info(struct srwv_call *call);
void srwv_handle_list_brokers(struct srwv_call *call);
void srwv_handle_alter_partition_reassignments(struct srwv_call *call);
void srwv_handle_list_partition_reassignments(struct srwv_call *call);

/* op_produce.c */
void srwv_handle_produce(struct srwv_call *call);
void srwv_handle_produce_batch(struct srwv_call *call);

/* op_fetch.c */
void srwv_handle_fetch(struct srwv_call *call);
/* Frees the cached fetchers of a closed connection. */
void srwv_end_fetchers(struct srwv_client *client);

/* op_subscribe.c */
void srwv_handle_subscribe(struct srwv_call *call);
void srwv_handle_unsubscribe(struct srwv_call *call);
void srwv_handle_stream_ack(struct srwv_call *call);

/* Schedules the redelivery of one record that a subscription of the client has pushed. */
void srwv_redeliver(struct srwv_client *client, int64_t log_id, int32_t partition, int64_t offset,
                    double seconds);

/* op_nack.c */
void srwv_handle_nack(struct srwv_call *call);

/* op_offsets.c */
void srwv_handle_commit_offset(struct srwv_call *call);
void srwv_handle_fetch_offset(struct srwv_call *call);
void srwv_handle_list_offsets(struct srwv_call *call);

/* op_groups.c */
void srwv_handle_join_group(struct srwv_call *call);
void srwv_handle_sync_group(struct srwv_call *call);
void srwv_handle_leave_group(struct srwv_call *call);
void srwv_handle_heartbeat(struct srwv_call *call);

/* op_group_views.c */
void srwv_handle_list_groups(struct srwv_call *call);
void srwv_handle_describe_group(struct srwv_call *call);
void srwv_handle_delete_group(struct srwv_call *call);
void srwv_handle_get_group_lag(struct srwv_call *call);
void srwv_handle_get_lag_summary(struct srwv_call *call);

/* op_transactions.c */
void srwv_handle_init_producer_id(struct srwv_call *call);
void srwv_handle_add_partitions_to_txn(struct srwv_call *call);
void srwv_handle_add_offsets_to_txn(struct srwv_call *call);
void srwv_handle_txn_offset_commit(struct srwv_call *call);
void srwv_handle_end_txn(struct srwv_call *call);

/* op_transaction_views.c */
void srwv_handle_list_transactions(struct srwv_call *call);
void srwv_handle_describe_transactions(struct srwv_call *call);

/* op_cross_topic.c */
void srwv_handle_cross_topic_txn_begin(struct srwv_call *call);
void srwv_handle_cross_topic_txn_add_write(struct srwv_call *call);
void srwv_handle_cross_topic_txn_commit(struct srwv_call *call);
void srwv_handle_cross_topic_txn_abort(struct srwv_call *call);

/* op_topics.c */
void srwv_handle_create_topic(struct srwv_call *call);
void srwv_handle_delete_topic(struct srwv_call *call);
void srwv_handle_list_topics(struct srwv_call *call);
void srwv_handle_describe_topic(struct srwv_call *call);
void srwv_handle_create_partitions(struct srwv_call *call);
void srwv_handle_delete_records(struct srwv_call *call);

/* op_configs.c */
void srwv_handle_alter_config(struct srwv_call *call);
void srwv_handle_describe_config(struct srwv_call *call);

/* op_maintenance.c */
void srwv_handle_trigger_log_compaction(struct srwv_call *call);
void srwv_handle_get_compaction_status(struct srwv_call *call);
void srwv_handle_verify_log_integrity(struct srwv_call *call);

/* op_quotas.c */
void srwv_handle_get_quota_config(struct srwv_call *call);
void srwv_handle_set_quota_config(struct srwv_call *call);
void srwv_handle_describe_client_quotas(struct srwv_call *call);
void srwv_handle_list_client_quotas(struct srwv_call *call);

/* op_acls.c */
void srwv_handle_describe_acls(struct srwv_call *call);
void srwv_handle_create_acls(struct srwv_call *call);
void srwv_handle_delete_acls(struct srwv_call *call);

/* op_broker.c */
void srwv_handle_elect_leader(struct srwv_call *call);
void srwv_handle_describe_broker_config(struct srwv_call *call);
void srwv_handle_alter_broker_config(struct srwv_call *call);

/* op_connect.c */
void srwv_handle_list_connectors(struct srwv_call *call);
void srwv_handle_get_connector(struct srwv_call *call);
void srwv_handle_create_connector(struct srwv_call *call);
void srwv_handle_delete_connector(struct srwv_call *call);
void srwv_handle_get_connector_config(struct srwv_call *call);
void srwv_handle_update_connector_config(struct srwv_call *call);
void srwv_handle_get_connector_status(struct srwv_call *call);
void srwv_handle_restart_connector(struct srwv_call *call);
void srwv_handle_pause_connector(struct srwv_call *call);
void srwv_handle_resume_connector(struct srwv_call *call);
void srwv_handle_get_connector_tasks(struct srwv_call *call);
void srwv_handle_restart_connector_task(struct srwv_call *call);

/* op_plugins.c */
void srwv_handle_list_connector_plugins(struct srwv_call *call);
void srwv_handle_search_plugins(struct srwv_call *call);
void srwv_handle_get_plugin(struct srwv_call *call);
void srwv_handle_list_installed_plugins(struct srwv_call *call);
void srwv_handle_get_plugin_dependencies(struct srwv_call *call);
void srwv_handle_plugins(struct srwv_call *call);

/* op_tokens.c */
void srwv_handle_create_delegation_token(struct srwv_call *call);
void srwv_handle_renew_delegation_token(struct srwv_call *call);
void srwv_handle_expire_delegation_token(struct srwv_call *call);
void srwv_handle_describe_delegation_tokens(struct srwv_call *call);

/* op_schemas.c */
void srwv_handle_list_subjects(struct srwv_call *call);
void srwv_handle_get_subject_versions(struct srwv_call *call);
void srwv_handle_register_schema(struct srwv_call *call);
void srwv_handle_get_schema_by_id(struct srwv_call *call);
void srwv_handle_get_schema_by_version(struct srwv_call *call);
void srwv_handle_delete_subject(struct srwv_call *call);
void srwv_handle_delete_schema_version(struct srwv_call *call);
void srwv_handle_check_compatibility(struct srwv_call *call);
void srwv_handle_get_compatibility_config(struct srwv_call *call);
void srwv_handle_set_compatibility_config(struct srwv_call *call);
void srwv_handle_get_schema_types(struct srwv_call *call);

/* op_telemetry.c */
void srwv_handle_get_telemetry_subscriptions(struct srwv_call *call);
void srwv_handle_push_telemetry(struct srwv_call *call);

/* op_streams_groups.c */
void srwv_handle_streams_group_heartbeat(struct srwv_call *call);
void srwv_handle_streams_group_describe(struct srwv_call *call);

/* op_kv.c */
void srwv_handle_kv_create_bucket(struct srwv_call *call);
void srwv_handle_kv_delete_bucket(struct srwv_call *call);
void srwv_handle_kv_list_buckets(struct srwv_call *call);
void srwv_handle_kv_get(struct srwv_call *call);
void srwv_handle_kv_put(struct srwv_call *call);
void srwv_handle_kv_delete(struct srwv_call *call);
void srwv_handle_kv_list_keys(struct srwv_call *call);
void srwv_handle_kv_history(struct srwv_call *call);
void srwv_handle_kv_purge(struct srwv_call *call);

/* op_kv_watch.c */
void srwv_handle_kv_watch(struct srwv_call *call);
/* Ends the client's watch with this ID. Returns false if there is none. */
bool srwv_end_watch(struct srwv_client *client, struct slice id);

/* op_consumer_groups.c */
void srwv_handle_consumer_group_heartbeat(struct srwv_call *call);
void srwv_handle_consumer_group_describe(struct srwv_call *call);

/* op_share_groups.c */
void srwv_handle_share_group_heartbeat(struct srwv_call *call);
void srwv_handle_share_group_join(struct srwv_call *call);
void srwv_handle_share_group_leave(struct srwv_call *call);
void srwv_handle_share_group_describe(struct srwv_call *call);

/* op_share_fetch.c */
void srwv_handle_share_fetch(struct srwv_call *call);
void srwv_handle_share_acknowledge(struct srwv_call *call);

/* op_share_offsets.c */
void srwv_handle_describe_share_group_offsets(struct srwv_call *call);
void srwv_handle_alter_share_group_offsets(struct srwv_call *call);
void srwv_handle_delete_share_group_offsets(struct srwv_call *call);

/* op_objects.c */
void srwv_handle_obj_create_store(struct srwv_call *call);
void srwv_handle_obj_put_object(struct srwv_call *call);
void srwv_handle_obj_get_object(struct srwv_call *call);
void srwv_handle_obj_delete_object(struct srwv_call *call);
void srwv_handle_obj_list_objects(struct srwv_call *call);
void srwv_handle_obj_get_object_info(struct srwv_call *call);

#endif
