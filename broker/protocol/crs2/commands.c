/* The command table, and the checks that precede every handler
 * (docs/reference/crs2.md#order-of-checks). */
#include "protocol/crs2/commands.h"

#include <stddef.h>
#include <string.h>

#include "config/config.h"
#include "protocol/crs2/auth.h"
#include "protocol/crs2/call.h"
#include "protocol/crs2/fields.h"
#include "protocol/crs2/handlers.h"

#define COMMAND(name_, handle_, ...) \
  .id = COMMAND_##name_, .name = #name_, .operations = {__VA_ARGS__}, .handle = handle_
#define INTERNAL(name) \
  { COMMAND(name, NULL, OPERATION_UNSET), "internal to Cursus brokers" }

/* FIELD has the name of its argument. NAMED has a different name, or aliases. */
#define FIELD(argument) .names = #argument, .offset = offsetof(struct arguments, argument)
#define NAMED(names_, argument) .names = names_, .offset = offsetof(struct arguments, argument)

/* Rules shared by several commands. */
#define MISSING(names_, error) .names = names_, .rule = IS_THERE, .missing = error
#define NOT_INTERNAL(error) .names = "topic", .rule = IS_NOT_INTERNAL, .invalid = error
#define KNOWN_TOPIC FIELD(topic), IS_TOPIC, "topic_not_found {topic}"
#define TOPIC KNOWN_TOPIC, "missing_topic {command}"
#define TOPIC_TEXT FIELD(topic), IS_TEXT, "topic_not_found {topic}"
#define GROUP_ID FIELD(group), IS_IDENTIFIER, "invalid_group {command}", "missing_group {command}"
#define MEMBER_ID \
  FIELD(member), IS_IDENTIFIER, "invalid_member {command}", "missing_member {command}"
#define GENERATION FIELD(generation), IS_INTEGER, "invalid_generation {command}", .otherwise = -1
#define PRODUCER                                                                                \
  NAMED("producerId producer_id", producer_id), IS_IDENTIFIER, "invalid_producer_id {command}", \
      "missing_producer_id {command}"
#define TRANSACTIONAL_ID                                                      \
  NAMED("transactional_id txn transaction", transactional_id), IS_IDENTIFIER, \
      "invalid_transactional_id {command}"
/* Also the ID of a Kafka producer, which need not be an identifier. cmd_txn.c checks the rest. */
#define ANY_TRANSACTIONAL_ID                                            \
  NAMED("transactional_id txn transaction", transactional_id), IS_TEXT, \
      "invalid_transactional_id {command}", .maximum = INT16_MAX
#define EPOCH FIELD(epoch), IS_INTEGER, "invalid_epoch {reason}", .minimum = INT64_MIN
#define CLIENT_SEQUENCE                                                        \
  NAMED("seqNum", sequence), IS_UNSIGNED, "invalid_seq_num {command, reason}", \
      "invalid_seq_num {command, reason}", .minimum = 1
#define STREAM_TOPIC MISSING("topic", "missing_topic")
#define STREAM_KEY FIELD(key), IS_BYTES, .missing = "missing_key"
#define EVENT_KEY FIELD(key), IS_BYTES, "invalid_key {reason}", .maximum = ARGUMENTS_MAX_KEY
#define EVENT_TYPE FIELD(event_type), IS_TEXT, "invalid_event_type {reason}"
#define EVENT_METADATA FIELD(metadata), IS_TEXT, "invalid_metadata {reason}"
#define SCHEMA_VERSION                                                                 \
  FIELD(schema_version), IS_UNSIGNED, "invalid_schema_version", .maximum = UINT32_MAX, \
                                                                .otherwise = 1
/* These two are extensions. */
#define TIMESTAMP \
  FIELD(timestamp_ms), IS_INTEGER, "invalid_timestamp {reason}", .minimum = INT64_MIN
#define FOLLOWS FIELD(follows), IS_UNSIGNED, "invalid_append_id {reason}", .otherwise = ABSENT
#define FROM_VERSION                                                                     \
  NAMED("from_version", from), IS_UNSIGNED, "invalid_from_version {json}", .minimum = 1, \
                                                                           .otherwise = 1
#define READ_GROUP FIELD(group), IS_IDENTIFIER, "invalid_group {command}", .may_be_empty = true
/* An extension. It must be the first field, because it selects the operation. */
#define READ_STANDALONE                                                      \
  FIELD(standalone), IS_WORD, "invalid_standalone {value}", .words = "true", \
                                                            .operation = OPERATION_FETCH
/* clang-format off */
#define READ_POSITIONS {FIELD(topics), IS_BYTES}, {FIELD(positions), IS_BYTES}, {FIELD(exact_history), IS_BOOLEAN}
/* clang-format on */
#define LOG_EPOCH \
  FIELD(log_epoch), IS_INTEGER, "invalid_epoch {reason}", .maximum = INT32_MAX, .otherwise = ABSENT
#define READ_MEMBER FIELD(member), IS_IDENTIFIER, "invalid_member {command}", .may_be_empty = true
#define READ_ISOLATION                                        \
  FIELD(isolation), IS_WORD, "invalid_isolation {isolation}", \
      .may_be_empty = true, .words = "read_committed read_uncommitted"
#define READ_PARTITION \
  FIELD(partition), IS_INTEGER, "invalid_partition {command}", .minimum = INT64_MIN
#define READ_OFFSET FIELD(offset), IS_UNSIGNED, "invalid_offset {command}", .maximum = -1
#define READ_BATCH                                                                          \
  NAMED("batch", max_records), IS_INTEGER, "invalid_batch {maximum}",                       \
      .above = "fetch_batch_too_large {requested, maximum}", .minimum = 1, .maximum = 8192, \
      .otherwise = 8192

/* The end of the year 9999 in Unix milliseconds. */
#define MAX_TIME_MS 253402300799999

/* Commands are in the order of HELP. Field rules are checked in the order listed. */
static const struct command commands[] = {
    {COMMAND(CREATE, handle_create, OPERATION_DEFINE_TOPIC, OPERATION_SET_TOPIC_POLICY),
     "Creates a topic, or changes the fields that are given",
     "OK topic=orders partitions=4 cleanup_policy=delete partitioner=hash_key auth_policy=open "
     "read_acl= write_acl= retention_hours=0 retention_bytes=0 revision=1 replication_factor=3 "
     "idempotent=false event_sourcing=false lifecycle_epoch=1 min_in_sync_replicas=default "
     "effective_min_in_sync_replicas=1 [aggregate_replay=true] "
     "instance_id=6f1c0a52-8d3e-4b57-9a10-3e1c7b2a8d41",
     {
         {FIELD(topic), IS_TOPIC, "invalid_topic_name {topic, reason}", "missing_topic {expected}"},
         {FIELD(partitions), IS_INTEGER, "invalid_partitions {reason}", .minimum = 1,
          .otherwise = ABSENT},
         {FIELD(replication_factor), IS_INTEGER, "invalid_replication_factor {reason}",
          .minimum = 1, .maximum = INT32_MAX, .otherwise = ABSENT},
         {FIELD(idempotent), IS_BOOLEAN, "invalid_idempotent {value}", .otherwise = ABSENT},
         {FIELD(event_sourcing), IS_BOOLEAN, "invalid_event_sourcing {value}", .otherwise = ABSENT},
         {FIELD(aggregate_replay), IS_BOOLEAN, "invalid_aggregate_replay {value}",
          .otherwise = ABSENT},
         {FIELD(min_in_sync_replicas), IS_INTEGER, "invalid_min_in_sync_replicas {value}",
          .minimum = 1, .maximum = INT32_MAX, .otherwise = ABSENT},
         {FIELD(cleanup_policy), IS_WORDS, "invalid_topic_policy {field, reason}",
          .words = "delete compact"},
         {FIELD(retention_hours), IS_INTEGER, "invalid_retention_hours {value}",
          .minimum = INT64_MIN, .otherwise = ABSENT},
         {FIELD(retention_bytes), IS_INTEGER, "invalid_retention_bytes {value}",
          .minimum = INT64_MIN, .otherwise = ABSENT},
         {FIELD(partitioner), IS_WORD, "invalid_topic_policy {field, reason}",
          .words = "hash_key round_robin murmur2", .is_trimmed = true},
         {FIELD(auth_policy), IS_WORD, "invalid_topic_policy {field, reason}",
          .words = "open deny_write deny_read acl", .is_trimmed = true},
         {FIELD(read_acl), IS_LIST, "invalid_topic_policy {field, reason}", .maximum = 65536},
         {FIELD(write_acl), IS_LIST, "invalid_topic_policy {field, reason}", .maximum = 65536},
         {FIELD(broker_defaults), IS_BOOLEAN, "invalid_topic_policy {field, reason}"},
     }},
    {COMMAND(DELETE, handle_delete, OPERATION_DELETE_TOPIC),
     "Deletes a topic and its records",
     "OK topic=orders deleted=true",
     {
         {FIELD(topic), IS_TOPIC, "invalid_topic_name {topic, reason}", "missing_topic {expected}"},
         {NOT_INTERNAL("internal_topic_delete_forbidden {topic}")},
         {FIELD(if_exists), IS_BOOLEAN, "invalid_if_exists {value}"},
     }},
    {COMMAND(TRUNCATE, handle_truncate, OPERATION_DELETE_RECORDS),
     "Deletes a topic's records and keeps its definition",
     "OK topic=orders truncated=true revision=2 lifecycle_epoch=2 leo=0 hwm=0",
     {
         {FIELD(topic), IS_TOPIC, "invalid_topic_name {topic, reason}", "missing_topic {expected}"},
         {NOT_INTERNAL("internal_topic_truncate_forbidden {topic}")},
         {FIELD(expected_revision), IS_UNSIGNED, "invalid_expected_revision {value}",
          "missing_expected_revision {command}", .minimum = 1, .maximum = -1},
     }},
    {COMMAND(LIST, handle_list, OPERATION_INSPECT_TOPIC),
     "Lists the topics that the connection may read", "OK count=2 topics=orders,payments"},
    {COMMAND(PUBLISH, handle_publish, OPERATION_PRODUCE),
     "Appends one record, or a CBV2 batch",
     "{'status':'OK', 'last_offset':7, 'producer_id':'shop', 'producer_epoch':0, 'seq_start':0, "
     "'seq_end':0, 'leader':'10.0.0.1:9000'}",
     {
         {MISSING("topic", "missing_topic {command}")},
         {FIELD(message), IS_BYTES, .missing = "missing_message {command}"},
         {NAMED("producerId", producer_id), IS_IDENTIFIER, "invalid_producer_id {command}",
          "missing_producer_id {command}"},
         {NOT_INTERNAL("internal_topic_write_forbidden {topic}")},
         {NAMED("isIdempotent", idempotent), IS_BOOLEAN, "invalid_is_idempotent {value}"},
         {FIELD(acks), IS_WORD, "invalid_acks {value}", .words = "0 1 all -1", .is_trimmed = true,
          .may_be_empty = true},
         {NAMED("seqNum", sequence), IS_UNSIGNED, "invalid_seq_num {reason}"},
         {EPOCH},
         {NAMED("aggregate_version", version), IS_UNSIGNED, "invalid_aggregate_version {reason}",
          .minimum = 1},
         {FIELD(schema_version), IS_UNSIGNED, "invalid_schema_version {reason}",
          .maximum = UINT32_MAX},
         {FIELD(partition), IS_INTEGER, "invalid_partition {reason}", .minimum = INT64_MIN,
          .otherwise = -1},
         {EVENT_TYPE},
         {EVENT_METADATA},
         {FIELD(key), IS_BYTES},
         {KNOWN_TOPIC},
         {FIELD(internal_txn_publish), IS_BOOLEAN},
         {NAMED("transactional_id transaction_state transaction_marker control_batch_type "
                "control_batch_version control_batch_coordinator_epoch control_batch_key "
                "control_batch_value",
                transactional_id),
          IS_BYTES},
     },
     .append_failure = "broker_error",
     .overlaps = true},
    {COMMAND(CONSUME, handle_consume, OPERATION_CONSUME, OPERATION_FETCH),
     "Reads records, optionally waiting for them",
     "a batch",
     {
         {READ_STANDALONE},
         {MISSING("topic positions", "invalid_consume_syntax")},
         {MISSING("partition positions", "invalid_consume_syntax")},
         {MISSING("offset positions", "invalid_consume_syntax")},
         {MISSING("member positions", "invalid_consume_syntax")},
         {FIELD(topic), IS_BYTES},
         {READ_GROUP},
         {READ_MEMBER},
         {READ_ISOLATION},
         {READ_PARTITION},
         {GENERATION, .minimum = INT64_MIN},
         {READ_OFFSET},
         {READ_BATCH},
         {FIELD(wait_ms), IS_INTEGER, "invalid_wait_ms {maximum}",
          .above = "fetch_wait_too_large {requested, maximum}", .maximum = 30000},
         {FIELD(headers), IS_BOOLEAN},
         {FIELD(resume), IS_BOOLEAN},
         READ_POSITIONS,
     }},
    {COMMAND(STREAM, handle_stream, OPERATION_CONSUME, OPERATION_FETCH),
     "Pushes records as they arrive; the connection is dedicated to the stream",
     "stream frames",
     {
         {READ_STANDALONE},
         {MISSING("topic positions", "invalid_stream_syntax")},
         {MISSING("partition positions", "invalid_stream_syntax")},
         {MISSING("group positions", "invalid_stream_syntax")},
         {FIELD(topic), IS_BYTES},
         {READ_GROUP},
         {READ_MEMBER},
         {READ_ISOLATION},
         {READ_PARTITION},
         {GENERATION, .minimum = INT64_MIN},
         {READ_OFFSET},
         {READ_BATCH},
         {NAMED("autoOffsetReset", offset_reset), IS_WORD, .words = "latest"},
         {FIELD(headers), IS_BOOLEAN},
         READ_POSITIONS,
     },
     .is_streamed = true},
    {COMMAND(JOIN_GROUP, handle_join_group, OPERATION_JOIN_GROUP),
     "Joins a consumer group",
     "OK generation=3 member=worker-0028 assignments=[0 1] [resumed=true]",
     {
         {MISSING("group", "missing_group {command}")},
         {MISSING("member", "missing_member {command}")},
         {GROUP_ID},
         {MEMBER_ID},
         {TOPIC_TEXT},
         {GENERATION, .may_be_empty = true, .phase = AFTER_GROUP},
     }},
    {COMMAND(SYNC_GROUP, handle_sync_group, OPERATION_JOIN_GROUP),
     "Fetches a member's assignment",
     "OK assignments=[0 1]",
     {
         {MISSING("group", "missing_group {command}")},
         {MISSING("member", "missing_member {command}")},
         {GROUP_ID},
         {MEMBER_ID},
         {TOPIC_TEXT},
         {GENERATION, .missing = "missing_generation {command}", .phase = AFTER_GROUP},
     }},
    {COMMAND(LEAVE_GROUP, handle_leave_group, OPERATION_JOIN_GROUP),
     "Leaves a consumer group",
     "OK group=billing member=worker-0028 left=true",
     {
         {MISSING("topic group", "missing_topic {command}")},
         {GROUP_ID},
         {MEMBER_ID, .phase = AFTER_GROUP_ALONE},
         {TOPIC_TEXT},
         {GENERATION, .may_be_empty = true, .phase = AFTER_GROUP_ALONE},
     }},
    {COMMAND(HEARTBEAT, handle_heartbeat, OPERATION_JOIN_GROUP),
     "Keeps a member alive",
     "OK member=worker-0028 generation=3",
     {
         {MISSING("topic group", "missing_topic {command}")},
         {GROUP_ID},
         {MEMBER_ID, .phase = AFTER_GROUP_ALONE},
         {TOPIC_TEXT},
         {GENERATION, .may_be_empty = true, .phase = AFTER_GROUP},
     }},
    {COMMAND(COMMIT_OFFSET, handle_commit_offset, OPERATION_COMMIT_OFFSETS),
     "Commits one offset",
     "OK [validated=true]",
     {
         {MISSING("topic", "missing_topic {command}")},
         {FIELD(partition), IS_INTEGER, "invalid_partition", "missing_partition {command}"},
         {GROUP_ID},
         {FIELD(offset), IS_UNSIGNED, "invalid_offset", "missing_offset {command}"},
         {TOPIC_TEXT},
         {MEMBER_ID, .phase = AFTER_GROUP},
         {GENERATION, .missing = "missing_generation {command}", .phase = AFTER_GROUP},
         {FIELD(registration_epoch), IS_INTEGER, .minimum = 1, .may_be_empty = true},
         {LOG_EPOCH},
         {FIELD(validate_only), IS_BOOLEAN},
         {FIELD(ownership_only), IS_BOOLEAN},
     }},
    {COMMAND(BATCH_COMMIT, handle_batch_commit, OPERATION_COMMIT_OFFSETS),
     "Commits several offsets",
     "OK batched=2",
     {
         {.names = "reservation_action",
          .rule = IS_NOT_ALLOWED,
          .invalid = "internal_command_unauthorized {command}"},
         {MISSING("topic", "missing_topic {command}")},
         {GROUP_ID},
         {MEMBER_ID},
         {GENERATION, .missing = "missing_generation {command}"},
         {TOPIC_TEXT},
         {FIELD(offsets), IS_OFFSETS, "invalid_batch_commit_entry {reason}",
          "invalid_batch_commit_entry {reason}", .phase = AFTER_GROUP},
         {FIELD(registration_epoch), IS_INTEGER, .minimum = 1, .may_be_empty = true},
         {LOG_EPOCH},
     }},
    {COMMAND(FETCH_OFFSET, handle_fetch_offset, OPERATION_FETCH_OFFSETS),
     "Reads a committed offset",
     "OK offset=8 [found=true] [registration_epoch=1] [history=4294967297.0 log_epoch=0] "
     "[added=false]",
     {
         {MISSING("topic", "missing_topic {command}")},
         {FIELD(partition), IS_INTEGER, "invalid_partition", "missing_partition {command}"},
         {GROUP_ID},
         {TOPIC_TEXT},
         {FIELD(include_found), IS_BOOLEAN},
         {FIELD(include_epoch), IS_BOOLEAN},
         {FIELD(include_history), IS_BOOLEAN},
         {FIELD(include_added), IS_BOOLEAN},
     }},
    {COMMAND(LIST_OFFSETS, handle_list_offsets, OPERATION_INSPECT_TOPIC),
     "Returns partition start and end offsets, and the first offset `since` a Unix ms time",
     "OK topic=orders partitions=2 "
     "offsets=P0:earliest=0:latest=8:leo=8:hwm=8,P1:earliest=0:latest=0:leo=0:hwm=0",
     {
         {TOPIC},
         {FIELD(since), IS_UNSIGNED, "invalid_offset {command}", .maximum = MAX_TIME_MS,
          .otherwise = ABSENT},
         {FIELD(partition), IS_INTEGER, .otherwise = ABSENT, .may_be_empty = true},
         {FIELD(partition), IS_INTEGER, "invalid_partition {command}", .minimum = INT64_MIN,
          .otherwise = ABSENT, .may_be_empty = true, .phase = AFTER_TOPIC},
     }},
    {COMMAND(INIT_PRODUCER_ID, handle_init_producer_id, OPERATION_TRANSACT),
     "Returns a producer ID and a new epoch",
     "OK transactional_id=invoices producerId=txn-c44474038d459e40 epoch=0",
     {{ANY_TRANSACTIONAL_ID, .missing = "missing_transactional_id {command}"}}},
    {COMMAND(BEGIN_TXN, handle_begin_txn, OPERATION_TRANSACT),
     "Begins a transaction",
     "OK transactional_id=invoices state=open producerId=txn-c44474038d459e40 epoch=0 "
     "[log_epoch=0]",
     {{TRANSACTIONAL_ID, "missing_transactional_id {command}"},
      {PRODUCER},
      {EPOCH},
      {FIELD(include_history), IS_BOOLEAN}}},
    {COMMAND(TXN_PUBLISH, handle_txn_publish, OPERATION_PRODUCE_IN_TRANSACTION),
     "Appends a record in a transaction",
     "OK transactional_id=invoices appended=true topic=orders partition=1 state=open",
     {
         {TRANSACTIONAL_ID, "missing_transactional_id {command}"},
         {MISSING("topic", "missing_topic {command}")},
         {MISSING("message message_is", "missing_message {command}")},
         {FIELD(message), IS_BYTES},
         {PRODUCER},
         {EPOCH},
         {FIELD(partition), IS_INTEGER, "invalid_partition {reason}", .minimum = -1,
          .otherwise = -1},
         {CLIENT_SEQUENCE},
         {FIELD(key), IS_BYTES},
         {FIELD(message_is), IS_WORD, "invalid_message_is {value}", .words = "empty null"},
         {FIELD(header_block), IS_BYTES},
         {TIMESTAMP},
         {EVENT_TYPE},
         {EVENT_METADATA},
         {FIELD(schema_version), IS_UNSIGNED, "invalid_schema_version {reason}",
          .maximum = UINT32_MAX},
         {NAMED("aggregate_version", version), IS_UNSIGNED, "invalid_aggregate_version {reason}"},
         {TOPIC},
         {NOT_INTERNAL("internal_topic_write_forbidden {topic}")},
     },
     .append_failure = "transaction_publish_failed",
     .overlaps = true},
    {COMMAND(TXN_APPEND_STREAM, handle_txn_append_stream, OPERATION_PRODUCE_IN_TRANSACTION),
     "Appends an event in a transaction",
     "OK transactional_id=invoices appended=true topic=accounts partition=0 version=2 state=open",
     {
         {TRANSACTIONAL_ID, "missing_transactional_id {command}"},
         {MISSING("topic", "missing_topic {command}")},
         {MISSING("key", "missing_key {command}")},
         {FIELD(message), IS_BYTES, .missing = "missing_message {command}"},
         {NAMED("expected_version version", version), IS_UNSIGNED,
          "invalid_expected_version {command, reason}",
          "invalid_expected_version {command, reason}", .minimum = 1},
         {PRODUCER},
         {EPOCH},
         {CLIENT_SEQUENCE},
         {EVENT_KEY},
         {EVENT_TYPE},
         {EVENT_METADATA},
         {TOPIC},
         {NOT_INTERNAL("internal_topic_write_forbidden {topic}")},
         {SCHEMA_VERSION, .phase = AFTER_TOPIC},
     },
     .append_failure = "transaction_stream_failed"},
    {COMMAND(SEND_OFFSETS_TO_TXN, handle_send_offsets_to_txn, OPERATION_COMMIT_IN_TRANSACTION),
     "Commits offsets with a transaction",
     "OK transactional_id=invoices staged_offsets=1",
     {
         {TRANSACTIONAL_ID, "missing_transactional_id {command}"},
         {MISSING("topic", "missing_topic {command}")},
         {GROUP_ID},
         {PRODUCER},
         {EPOCH},
         {MEMBER_ID},
         {GENERATION, .missing = "missing_generation {command}"},
         {TOPIC_TEXT},
         {FIELD(offsets), IS_OFFSETS, "invalid_txn_offsets {reason}",
          "invalid_txn_offsets {reason}", .phase = AFTER_GROUP},
     }},
    {COMMAND(END_TXN, handle_end_txn, OPERATION_TRANSACT),
     "Commits or aborts a transaction",
     "OK transactional_id=invoices state=committed messages=2 offsets=1",
     {
         {TRANSACTIONAL_ID, "missing_transactional_id {command}"},
         {PRODUCER},
         {EPOCH},
         {NAMED("result action state", result), IS_WORD, "invalid_transaction_result {value}",
          "invalid_transaction_result {value}", .words = "commit abort"},
         {LOG_EPOCH},
     }},
    {COMMAND(TXN_STATUS, handle_txn_status, OPERATION_DESCRIBE_TRANSACTION,
             OPERATION_LIST_ALL_TRANSACTIONS),
     "Returns a transaction's state",
     "OK transactional_id=invoices mode=exactly_once state=committed messages=2 participants=2 "
     "offsets=1",
     {
         {ANY_TRANSACTIONAL_ID, .may_be_empty = true},
         {FIELD(list), IS_BOOLEAN, .operation = OPERATION_LIST_ALL_TRANSACTIONS},
     }},
    {COMMAND(REGISTER_GROUP, handle_register_group, OPERATION_JOIN_GROUP),
     "Registers a consumer group",
     "OK group=billing topic=orders registered=true",
     {
         {.names = "topic topics pattern",
          .rule = IS_ONLY_ONE,
          .missing = "missing_topic {command}",
          .invalid = "invalid_subscription {command, reason}"},
         {GROUP_ID},
         {FIELD(pattern), IS_PATTERN, "invalid_subscription {reason}"},
         {FIELD(topics), IS_TEXT, "topic_not_found {topics}"},
         {TOPIC_TEXT},
         {FIELD(resubscribe), IS_BOOLEAN},
     },
     .selects_topics = true},
    {COMMAND(GROUP_STATUS, handle_group_status, OPERATION_DESCRIBE_GROUP),
     "Describes a consumer group",
     "{'status':'OK', 'group_name':'billing', 'topic_name':'orders', 'state':'Stable', "
     "'generation':3, 'member_count':1, 'partition_count':2, "
     "'members':[{'member_id':'worker-0028', 'last_heartbeat':'2026-12-17T19:01:27.2Z', "
     "'assignments':[0,1]}], 'last_rebalance':'2026-12-17T19:01:27.2Z'}",
     {{GROUP_ID}}},
    {COMMAND(LIST_GROUPS, handle_list_groups, OPERATION_LIST_GROUPS), "Lists the consumer groups",
     "OK count=1 groups=billing"},
    {COMMAND(DESCRIBE, handle_describe, OPERATION_INSPECT_TOPIC),
     "Describes a topic and its partitions as JSON",
     "{'status':'OK', 'topic':'orders', 'definition':{...}, 'partitions':[{'id':0, "
     "'leader':'10.0.0.1:9000', 'replicas':['broker-1'], 'isr':['broker-1'], 'leo':8, 'hwm':8}]}",
     {
         {FIELD(topic), IS_TOPIC, "topic_not_found {topic}", "missing_topic {expected}"},
     }},
    {COMMAND(APPEND_STREAM, handle_append_stream, OPERATION_PRODUCE),
     "Appends an event to an aggregate",
     "OK version=1 offset=0 partition=0",
     {
         {NOT_INTERNAL("internal_topic_write_forbidden {topic}")},
         {STREAM_TOPIC},
         {STREAM_KEY},
         {KNOWN_TOPIC},
         {FIELD(version), IS_UNSIGNED, "invalid_version", "missing_version", .phase = AFTER_TOPIC},
         {FIELD(message), IS_BYTES, .missing = "missing_message", .phase = AFTER_TOPIC},
         {FIELD(event_id), IS_BYTES, .missing = "missing_event_id", .phase = AFTER_REPLAY_TOPIC},
         {NAMED("producerId", producer_id), IS_IDENTIFIER, "invalid_producer_id {command}",
          "missing_producer_id", .phase = AFTER_REPLAY_TOPIC},
         {NAMED("seqNum", sequence), IS_UNSIGNED, "invalid_producer_sequence",
          "invalid_producer_sequence", .minimum = 1, .phase = AFTER_REPLAY_TOPIC},
         {FIELD(epoch), IS_UNSIGNED, "invalid_producer_epoch", .phase = AFTER_REPLAY_TOPIC},
         {FIELD(event_id), IS_TEXT, "invalid_event_id {reason}", .maximum = ARGUMENTS_MAX_KEY,
          .phase = AFTER_REPLAY_TOPIC},
         {SCHEMA_VERSION, .phase = AFTER_TOPIC},
         {EVENT_TYPE, .phase = AFTER_TOPIC},
         {EVENT_METADATA, .phase = AFTER_TOPIC},
         {EVENT_KEY, .phase = AFTER_TOPIC},
         {TIMESTAMP},
         {FIELD(append_id), IS_UNSIGNED, "invalid_append_id {reason}", .minimum = 1},
         {FOLLOWS},
     },
     .append_failure = "append_stream_failed"},
    {COMMAND(READ_STREAM, handle_read_stream, OPERATION_FETCH),
     "Reads an aggregate's events",
     "{'status':'OK', 'topic':'accounts', 'key':'ann', 'partition':0, 'count':1, "
     "'stream_version':1, 'replay_identity':'7.1.1799515200000000'} and a batch",
     {
         {STREAM_TOPIC},
         {STREAM_KEY},
         {KNOWN_TOPIC},
         {FROM_VERSION, .phase = AFTER_TOPIC},
         {NAMED("max_events", max_records), IS_UNSIGNED, "invalid_max_events", .minimum = 1,
          .maximum = 4096, .otherwise = ABSENT, .phase = AFTER_TOPIC},
         {FIELD(max_bytes), IS_UNSIGNED, "invalid_max_bytes", .minimum = 1024, .maximum = 33554432,
          .otherwise = ABSENT, .phase = AFTER_TOPIC},
         {NAMED("through_version", to), IS_UNSIGNED, "invalid_through_version", .otherwise = ABSENT,
          .may_be_empty = true, .phase = AFTER_TOPIC},
         {FIELD(replay_identity), IS_BYTES},
         {FOLLOWS},
     }},
    {COMMAND(SAVE_SNAPSHOT, handle_save_snapshot, OPERATION_PRODUCE),
     "Stores an aggregate's snapshot",
     "OK version=1 partition=0",
     {
         {STREAM_TOPIC},
         {STREAM_KEY},
         {KNOWN_TOPIC},
         {FIELD(version), IS_UNSIGNED, "invalid_version", "missing_version", .phase = AFTER_TOPIC},
         {FIELD(message), IS_BYTES, .missing = "missing_message", .phase = AFTER_TOPIC},
         {FOLLOWS},
     }},
    {COMMAND(READ_SNAPSHOT, handle_read_snapshot, OPERATION_FETCH),
     "Reads an aggregate's snapshot",
     "OK snapshot={'version':1, 'payload':'...'}",
     {{STREAM_TOPIC}, {STREAM_KEY}, {KNOWN_TOPIC}}},
    {COMMAND(STREAM_VERSION, handle_stream_version, OPERATION_FETCH),
     "Returns an aggregate's version",
     "OK version=1",
     {{STREAM_TOPIC}, {STREAM_KEY}, {KNOWN_TOPIC}}},
    {COMMAND(METADATA, handle_metadata, OPERATION_INSPECT_TOPIC),
     "Returns a topic's definition and partition leaders",
     "OK topic=orders partitions=2 leaders=10.0.0.1:9000,10.0.0.2:9000 epochs=0,0 revision=1 "
     "replication_factor=3 idempotent=false event_sourcing=false cleanup_policy=delete "
     "partitioner=hash_key auth_policy=open read_acl= write_acl= retention_hours=0 "
     "retention_bytes=0 lifecycle_epoch=1",
     {{TOPIC}}},
    {COMMAND(FIND_COORDINATOR, handle_find_coordinator, OPERATION_FIND_GROUP_COORDINATOR,
             OPERATION_DESCRIBE_TRANSACTION),
     "Returns the coordinator broker",
     "OK coordinator_id=broker-1 host=10.0.0.1 port=9000",
     {
         {FIELD(group), IS_BYTES},
         {NAMED("transactional_id txn transaction group", transactional_id), IS_BYTES,
          .missing = "missing_coordinator_key {command}",
          .operation = OPERATION_DESCRIBE_TRANSACTION},
     }},
    {COMMAND(LIST_CLUSTER, handle_list_cluster, OPERATION_DESCRIBE_CLUSTER), "Lists the brokers",
     "OK brokers=[{'id':'broker-1', 'addr':'10.0.0.1:9000', 'status':'active', ...}]",
     .standalone = "distribution_not_enabled"},
    {COMMAND(CLUSTER_STATUS, handle_cluster_status, OPERATION_DESCRIBE_CLUSTER),
     "Describes the brokers and partitions as JSON",
     "OK cluster={'broker_count':1, 'brokers':[...], 'partitions':[...], ...}",
     .standalone = "distribution_required {command}"},
    {COMMAND(ELECT_LEADER, handle_elect_leader, OPERATION_ALTER_CLUSTER),
     "Changes a partition's preferred leader",
     "OK topic=orders partition=0 previous_leader=broker-1 leader=broker-2 leader_epoch=1 "
     "changed=true",
     {
         {FIELD(topic), IS_BYTES, .missing = "missing_topic {command}", .is_trimmed = true},
         {FIELD(partition), IS_INTEGER, "invalid_partition {command}",
          "invalid_partition {command}"},
         {FIELD(broker), IS_BYTES, .missing = "missing_broker {command}", .is_trimmed = true},
         {FIELD(topic), IS_TOPIC, "partition_not_found {topic, partition}", .is_trimmed = true},
         {FIELD(partition), IS_INTEGER, "partition_not_found {topic, partition}",
          .maximum = INT32_MAX},
         {FIELD(broker), IS_TEXT, "leader_election_rejected {topic, partition, broker, reason}",
          .is_trimmed = true},
     },
     .standalone = "distribution_required {command}"},
    {COMMAND(HELP, handle_help, OPERATION_PUBLIC), "Lists the commands",
     "OK commands=CREATE,DELETE,..."},
    {COMMAND(EXIT, handle_exit, OPERATION_PUBLIC), "Responds OK and closes the connection", "OK"},
    {COMMAND(ALTER_TOPIC_CONFIG, handle_alter_topic_config, OPERATION_ALTER_TOPIC_CONFIGS),
     "Changes a topic's min_in_sync_replicas",
     "OK topic=orders min_in_sync_replicas=2 effective_min_in_sync_replicas=2",
     {
         {.names = "topic",
          .rule = IS_THERE,
          .missing = "missing_topic {command}",
          .is_trimmed = true},
         {FIELD(topic), IS_TOPIC, "invalid_topic_name {topic, reason}"},
         {FIELD(min_in_sync_replicas), IS_INTEGER, "invalid_min_in_sync_replicas {value}",
          "missing_min_in_sync_replicas {command}", .words = "default", .otherwise = ABSENT,
          .minimum = 1, .maximum = INT32_MAX, .is_trimmed = true},
     }},
    {COMMAND(AGGREGATE_REPLAY_PROOF, handle_aggregate_replay_proof, OPERATION_FETCH),
     "Checks that an aggregate's events are complete",
     "OK proof={'partition':0, 'event_count':1, 'status':'complete', ...}",
     {
         {FIELD(topic), IS_BYTES, .missing = "missing_topic"},
         {NAMED("match_id key", key), IS_BYTES, .missing = "missing_match_id"},
         {KNOWN_TOPIC},
         {FIELD(partition), IS_INTEGER, .otherwise = ABSENT},
         {NAMED("expected_last_sequence", sequence), IS_UNSIGNED, "invalid_expected_last_sequence",
          .minimum = 1, .otherwise = ABSENT, .phase = AFTER_TOPIC},
     }},
    {COMMAND(AGGREGATE_EVENT_RANGE_READ, handle_aggregate_event_range_read, OPERATION_FETCH),
     "Reads a range of an aggregate's events",
     "OK range={'proof':{...}, 'events':[{'offset':0, 'event_id':'e1', ...}]}",
     {
         {FIELD(topic), IS_BYTES, .missing = "missing_topic"},
         {NAMED("match_id key", key), IS_BYTES, .missing = "missing_match_id"},
         {KNOWN_TOPIC},
         {FIELD(partition), IS_INTEGER, .otherwise = ABSENT},
         {NAMED("from_sequence", from), IS_UNSIGNED, "invalid_from_sequence",
          "invalid_from_sequence", .minimum = 1, .phase = AFTER_TOPIC},
         {NAMED("to_sequence", to), IS_UNSIGNED, "invalid_to_sequence", "invalid_to_sequence",
          .floor = offsetof(struct arguments, from), .phase = AFTER_TOPIC},
         {FIELD(max_records), IS_UNSIGNED, "invalid_max_records", .minimum = 1, .otherwise = 1000,
          .phase = AFTER_TOPIC},
     }},
    {COMMAND(BROWSE_MESSAGES, handle_browse_messages, OPERATION_FETCH),
     "Reads a page of committed records without committing an offset",
     "{'status':'OK', 'next_offset':8, 'earliest_offset':0, 'readable_end_offset':8, "
     "'has_more':false} and a batch",
     {
         {FIELD(topic), IS_BYTES, .missing = "missing_topic {command}"},
         {MISSING("partition", "missing_partition {command}")},
         {READ_PARTITION},
         {NAMED("from_offset", offset), IS_UNSIGNED, "invalid_offset {command}", .maximum = -1,
          .may_be_empty = true},
         {NAMED("to_offset", to), IS_UNSIGNED, "invalid_offset {command}", .maximum = -1,
          .otherwise = INT64_MAX, .may_be_empty = true},
         {FIELD(max_records), IS_INTEGER, "invalid_max_records {maximum}", .minimum = 1,
          .ceiling = offsetof(struct arguments, browse_max_records), .otherwise = 100,
          .may_be_empty = true},
         {FIELD(max_bytes), IS_INTEGER, "invalid_max_bytes {maximum}", .minimum = 1,
          .ceiling = offsetof(struct arguments, browse_max_bytes), .otherwise = 1 << 20,
          .may_be_empty = true},
     }},
    {COMMAND(READ_STREAM_HISTORY, handle_read_stream, OPERATION_FETCH),
     "Reads an aggregate's history, without snapshots",
     "{'status':'OK', 'topic':'accounts', 'key':'ann', 'partition':0, 'next_version':2, "
     "'head_version':1, 'completeness':'complete', 'has_more':false} and a batch",
     {
         {FIELD(topic), IS_BYTES, .missing = "missing_topic_or_key {json}"},
         {FIELD(key), IS_BYTES, .missing = "missing_topic_or_key {json}"},
         {KNOWN_TOPIC},
         {FROM_VERSION, .phase = AFTER_TOPIC},
         {NAMED("to_version", to), IS_UNSIGNED, "invalid_to_version {json}",
          .floor = offsetof(struct arguments, from), .otherwise = ABSENT, .phase = AFTER_TOPIC},
         {FIELD(max_records), IS_UNSIGNED, "invalid_max_records {json}", .minimum = 1,
          .maximum = 1000, .otherwise = 100, .phase = AFTER_TOPIC},
         {FIELD(max_bytes), IS_UNSIGNED, "invalid_max_bytes {json}", .minimum = 1,
          .maximum = 4 << 20, .otherwise = 1 << 20, .phase = AFTER_TOPIC},
         {FOLLOWS},
     }},
    {COMMAND(TRUNCATE_INSTANCE, handle_truncate, OPERATION_DELETE_RECORDS),
     "Like TRUNCATE, but spares a later topic of the same name, and can be repeated",
     "OK topic=orders truncated=true revision=2 lifecycle_epoch=2 leo=0 hwm=0 "
     "instance_id=6f1c0a52-8d3e-4b57-9a10-3e1c7b2a8d41 [replayed=true]",
     {
         {FIELD(expected_instance), IS_INSTANCE_ID, "invalid_expected_instance {command}",
          "invalid_expected_instance {command}"},
         {FIELD(topic), IS_TOPIC, "invalid_topic_name {topic, reason}", "missing_topic {expected}"},
         {NOT_INTERNAL("internal_topic_truncate_forbidden {topic}")},
         {FIELD(expected_revision), IS_UNSIGNED, "invalid_expected_revision {value}",
          "missing_expected_revision {command}", .minimum = 1, .maximum = -1},
     }},
    {COMMAND(AUTH, handle_auth, OPERATION_PUBLIC),
     "Authenticates the connection",
     "OK principal=shop authenticated=true",
     {
         {FIELD(principal), IS_BYTES, .missing = "invalid_auth {command}", .is_trimmed = true},
         {FIELD(token), IS_BYTES, .missing = "invalid_auth {command}"},
     },
     .is_unlisted = true},
    {COMMAND(API_REQUEST, handle_api_request, OPERATION_CONNECT),
     "Runs a request of the management API, which checks its own rights. An extension of pgcursus",
     "{'status':404, 'body':{'error':'topic_not_found', 'message':'...'}}",
     {
         {FIELD(method), IS_WORD, "invalid_method {value}", "missing_method {command}",
          .words = "GET POST PUT PATCH DELETE"},
         {FIELD(path), IS_TEXT, "invalid_path {reason}", "missing_path {command}", .maximum = 8192},
         {NAMED("body", message), IS_BYTES, .may_be_empty = true},
     },
     .is_unlisted = true},
    INTERNAL(REPLICATE_MESSAGE),
    INTERNAL(REPLICATE_SNAPSHOT),
    INTERNAL(LIST_SNAPSHOTS),
    INTERNAL(FETCH_SNAPSHOT),
    INTERNAL(CATCHUP_SNAPSHOTS),
    INTERNAL(RAFT_APPLY),
    INTERNAL(INTERNAL_BATCH),
    INTERNAL(JOIN_CLUSTER),
    INTERNAL(LEAVE_CLUSTER),
    INTERNAL(HEARTBEAT_CLUSTER),
    INTERNAL(REPLICA_CATCHUP),
};

#define ROWS (sizeof commands / sizeof *commands)

const struct command *command_table(size_t *count) {
  *count = ROWS;
  return commands;
}

const struct command *command_find(uint16_t id) {
  static const struct command unknown = {COMMAND(UNKNOWN, nullptr, OPERATION_UNSET)};
  static const struct command *by_id[COMMAND_COUNT];
  static bool is_indexed;
  if (!is_indexed) {
    for (size_t i = 0; i < ROWS; i++) by_id[commands[i].id] = &commands[i];
    is_indexed = true;
  }
  return id < COMMAND_COUNT && by_id[id] ? by_id[id] : &unknown;
}

enum operation command_operation(const struct call *call) {
  unsigned given = 0;
  for (const struct field *field = call->command->fields; field->names; field++) {
    field_find(field, &call->fields, &given);
    if (given) return field->operation ? field->operation : call->command->operations[0];
  }
  return call->command->operations[0];
}

/* Whether two rules have the same primary name. */
static bool is_same_field(const struct field *field, const struct field *other) {
  size_t length = strcspn(field->names, " ");
  return strcspn(other->names, " ") == length && strncmp(field->names, other->names, length) == 0;
}

void command_describe_fields(const struct command *command, struct buffer *out) {
  const char *separator = "";
  for (const struct field *field = command->fields; field->names; field++) {
    const struct field *earlier = command->fields, *later = field;
    if (field->rule == IS_NOT_ALLOWED || field->rule == IS_ONLY_ONE) continue;
    while (earlier < field && !is_same_field(earlier, field)) earlier++;
    if (earlier < field && earlier->rule != IS_ONLY_ONE) continue;
    while (later->names && !(later->missing && is_same_field(later, field))) later++;
    int length = (int)strcspn(field->names, " ");
    buffer_append_format(out, later->names ? "%s%.*s" : "%s[%.*s]", separator, length,
                         field->names);
    separator = " ";
  }
}

/* ------------------------------------------------------------------ field errors */

#define MAX_ERROR_FIELDS 4 /* of the errors in the table */

/* Returns the value of an error field, by name. A name that matches a request field echoes it. */
static struct slice failure_detail(struct call *call, const struct field_error *failure,
                                   const char *name) {
  const struct field *field = failure->field;
  if (strcmp(name, "command") == 0) return slice_text(call->command->name);
  if (strcmp(name, "reason") == 0) return slice_text(failure->reason);
  if (strcmp(name, "field") == 0) return slice_of(field->names, strcspn(field->names, " "));
  if (strcmp(name, "value") == 0 || strcmp(name, "requested") == 0) return failure->sent;
  if (strcmp(name, "maximum") == 0) {
    unsigned long long maximum = field_maximum(field, &call->arguments);
    return slice_text(arena_format(&call->request.arena, "%llu", maximum));
  }
  if (strcmp(name, "expected") == 0) {
    struct buffer usage = {0};
    buffer_append_format(&usage, "%s ", call->command->name);
    command_describe_fields(call->command, &usage);
    const char *text = arena_copy_text(&call->request.arena, buffer_slice(&usage));
    buffer_release(&usage);
    return slice_text(text);
  }
  struct slice value = call_field(call, name);
  return value.length ? value : failure->sent;
}

void command_fail_in_envelope(struct call *call, const char *error) {
  buffer_append_format(&call->text, "{\"error\":\"%s\",\"status\":\"ERROR\"}", error);
  call_reply_stream_frames(call, 1, 0, call_build_text, NULL);
}

/* The protocol fixes an error's code and fields, and some name no field: invalid_consume_syntax.
 * Returns the message that names the missing field in that case, or else NULL. */
static const char *failure_message(const struct field_error *failure) {
  if (!failure->is_missing || strstr(failure->error, "reason")) return NULL;
  const char *names = failure->field->names;
  bool is_named = memmem(failure->error, strlen(failure->error), names, strcspn(names, " "));
  return is_named ? NULL : failure->reason;
}

void command_reject(struct call *call, const struct field_error *failure) {
  struct error_field fields[MAX_ERROR_FIELDS];
  size_t count = 0;
  if (call_fail_if_marked(call)) return;
  char *rest = arena_copy_text(&call->request.arena, slice_text(failure->error));
  const char *code = strtok_r(rest, " {,}", &rest);
  for (char *name; (name = strtok_r(NULL, " {,}", &rest)) != NULL;) {
    if (strcmp(name, "json") == 0) {
      command_fail_in_envelope(call, code);
      return;
    }
    fields[count++] = (struct error_field){slice_text(name), failure_detail(call, failure, name)};
  }
  call_fail_with(call, code, fields, count, failure_message(failure));
}

bool command_check_deferred(struct call *call, unsigned phases) {
  struct field_error failure;
  if (arguments_read(call->command->fields, phases, &call->fields, &call->request.arena,
                     &call->arguments, &failure)) {
    return !call_fail_if_marked(call);
  }
  command_reject(call, &failure);
  return false;
}

/* ------------------------------------------------------------------ dispatch */

/* acks=0 suppresses even error responses, so it is checked first. */
static void note_no_response(struct call *call) {
  if (call->command->id != COMMAND_PUBLISH || call->is_malformed_batch) return;
  struct slice acks = call->is_batch ? call->batch.acks : call_field(call, "acks");
  call->wants_no_response = publish_acks_are_none(acks, call->is_batch);
}

/* Validates the fields and calls the handler. */
static void run_handler(struct call *call) {
  const struct command *command = call->command;
  const struct config *config = call->request.front_end->services.config;
  struct field_error failure;
  call->arguments.browse_max_records = config->browse_max_records;
  call->arguments.browse_max_bytes = (int64_t)config->browse_max_bytes;
  unsigned alone = call_field(call, "topic").length ? 0 : AFTER_GROUP_ALONE;
  if (command->standalone && !config->enabled_distribution) {
    failure = (struct field_error){.error = command->standalone};
    command_reject(call, &failure);
  } else if (call->is_batch || arguments_read(command->fields, AT_ONCE, &call->fields,
                                              &call->request.arena, &call->arguments, &failure)) {
    if (!call_fail_if_marked(call)) command->handle(call);
  } else if (failure.field->phase & (AFTER_GROUP | alone)) {
    group_reject_after_topic(call, &failure);
  } else {
    command_reject(call, &failure);
  }
}

void command_dispatch(struct call *call) {
  note_no_response(call);
  if (call->command->id == COMMAND_UNKNOWN) {
    call_fail(call, "unknown_command", FIELD_NUMBER(call, "command", call->header.command));
  } else if (call->command->handle == NULL) {
    call_fail_command(call, "internal_command_unauthorized");
  } else if (call->is_malformed_batch) {
    call_fail(call, "batch_decode_failed", FIELD_TEXT("reason", call->decode_error));
  } else if (call->is_batch && slice_equals_text(call->batch.topic, INTERNAL_TOPIC)) {
    /* For a batch, this check precedes authorization. */
    call_fail(call, "internal_topic_write_forbidden", FIELD_SLICE("topic", call->batch.topic));
  } else {
    auth_check(call, run_handler);
  }
}
