#include "auth/operations.h"

#include "config/config.h"

const struct resource_naming resource_namings[RESOURCE_KINDS] = {
    [ON_CLUSTER] = {"cluster", ACL_CLUSTER, ACL_CLUSTER_NAME},
    [ON_TRANSACTIONAL_ID] = {"transactional_id", ACL_TRANSACTIONAL_ID, ""},
    [ON_GROUP] = {"group", ACL_GROUP, ""},
    [ON_TOPIC] = {"topic", ACL_TOPIC, ""},
    [ON_BUCKET] = {"bucket", ACL_TOPIC, "_kv_"},
    [ON_STORE] = {"store", ACL_TOPIC, "_obj_"},
    [ON_SUBJECT] = {"subject", ACL_TOPIC, "_schema_"},
    [ON_USER] = {"user", ACL_USER, "User:"},
    [ON_TOKEN] = {"delegation_token", ACL_DELEGATION_TOKEN, ""},
};

#define ADMIN CONFIG_PERMISSION_ADMIN
#define READ CONFIG_PERMISSION_TOPIC_READ
#define WRITE CONFIG_PERMISSION_TOPIC_WRITE
#define MEMBER CONFIG_PERMISSION_GROUP
#define TRANSACTION CONFIG_PERMISSION_TRANSACTION

/* RESOURCE(permissions, ACL operation, other members of struct right) */
#define CLUSTER(needed, ...) [ON_CLUSTER] = {.permissions = needed, .acl = ACL_##__VA_ARGS__}
#define TRANSACTIONAL_ID(needed, ...) \
  [ON_TRANSACTIONAL_ID] = {.permissions = needed, .acl = ACL_##__VA_ARGS__}
#define GROUP(needed, ...) [ON_GROUP] = {.permissions = needed, .acl = ACL_##__VA_ARGS__}
#define TOPIC(needed, ...) [ON_TOPIC] = {.permissions = needed, .acl = ACL_##__VA_ARGS__}
#define BUCKET(needed, ...) [ON_BUCKET] = {.permissions = needed, .acl = ACL_##__VA_ARGS__}
#define STORE(needed, ...) [ON_STORE] = {.permissions = needed, .acl = ACL_##__VA_ARGS__}
#define SUBJECT(needed, ...) [ON_SUBJECT] = {.permissions = needed, .acl = ACL_##__VA_ARGS__}
#define USER(needed, ...) [ON_USER] = {.permissions = needed, .acl = ACL_##__VA_ARGS__}
#define TOKEN(needed, ...) [ON_TOKEN] = {.permissions = needed, .acl = ACL_##__VA_ARGS__}

const struct operation_rights operations[OPERATIONS] = {
    [OPERATION_PUBLIC] = {.name = "public",
                          .summary =
                              "Negotiates, authenticates or pings. Needs no authentication."},
    [OPERATION_CONNECT] =
        {.name = "connect",
         .summary = "Reads what every authenticated client may know, such as the list of brokers."},

    [OPERATION_PRODUCE] = {"produce",
                           "Appends records, events or snapshots.",
                           {TOPIC(WRITE, WRITE, .policy = POLICY_WRITE)}},
    [OPERATION_FETCH] = {"fetch",
                         "Reads records, events or snapshots without a group.",
                         {TOPIC(READ, READ, .policy = POLICY_READ)}},
    [OPERATION_DESCRIBE_TOPIC] = {"describe_topic",
                                  "Lists topics, or finds their partitions and leaders.",
                                  {TOPIC(READ | WRITE, DESCRIBE, .policy = POLICY_EITHER)}},
    [OPERATION_INSPECT_TOPIC] = {"inspect_topic",
                                 "Reads a topic's offsets or CRS2 definition.",
                                 {TOPIC(READ, DESCRIBE, .policy = POLICY_READ)}},
    [OPERATION_CREATE_TOPIC] = {"create_topic",
                                "Creates a topic, explicitly or automatically.",
                                {TOPIC(ADMIN, CREATE, .or_cluster = true)}},
    [OPERATION_DEFINE_TOPIC] = {"define_topic",
                                "Creates a topic, or changes it if it exists.",
                                {TOPIC(ADMIN, CREATE, .or_cluster = true,
                                       .alters_existing = true)}},
    [OPERATION_DELETE_TOPIC] = {"delete_topic", "Deletes a topic.", {TOPIC(ADMIN, DELETE)}},
    [OPERATION_DELETE_RECORDS] = {"delete_records",
                                  "Deletes a topic's records.",
                                  {TOPIC(ADMIN, DELETE)}},
    [OPERATION_ADD_PARTITIONS] = {"add_partitions",
                                  "Adds partitions to a topic.",
                                  {TOPIC(ADMIN, ALTER)}},
    [OPERATION_DESCRIBE_TOPIC_CONFIGS] = {"describe_topic_configs",
                                          "Reads a topic's configs.",
                                          {TOPIC(ADMIN, DESCRIBE_CONFIGS)}},
    [OPERATION_ALTER_TOPIC_CONFIGS] = {"alter_topic_configs",
                                       "Changes a topic's configs, other than its policy.",
                                       {TOPIC(ADMIN, ALTER_CONFIGS)}},
    [OPERATION_SET_TOPIC_POLICY] = {"set_topic_policy",
                                    "Sets a topic's auth_policy, read_acl or write_acl.",
                                    {TOPIC(ADMIN, NONE)}},

    [OPERATION_CONSUME] = {"consume",
                           "Reads or acknowledges records as a member of a group.",
                           {GROUP(MEMBER, READ), TOPIC(READ, READ, .policy = POLICY_READ)}},
    [OPERATION_FIND_GROUP_COORDINATOR] = {"find_group_coordinator",
                                          "Finds a group's coordinator.",
                                          {GROUP(MEMBER, DESCRIBE)}},
    [OPERATION_JOIN_GROUP] = {"join_group",
                              "Registers, joins or leaves a group, or removes its members.",
                              {GROUP(MEMBER, READ, .policy = POLICY_GROUP_TOPICS),
                               TOPIC(MEMBER, READ, .policy = POLICY_READ)}},
    [OPERATION_SUBSCRIBE] = {"subscribe",
                             "Joins, stays in or leaves a consumer or streams group (KIP-848).",
                             {GROUP(MEMBER, READ, .policy = POLICY_GROUP_TOPICS),
                              TOPIC(MEMBER, DESCRIBE, .policy = POLICY_READ)}},
    [OPERATION_STAY_IN_GROUP] =
        {"stay_in_group",
         "Synchronizes or sends a heartbeat, with the member ID that joining returned.",
         {GROUP(MEMBER, READ)}},
    [OPERATION_COMMIT_OFFSETS] = {"commit_offsets",
                                  "Commits a group's offsets.",
                                  {GROUP(MEMBER, READ),
                                   TOPIC(MEMBER, READ, .policy = POLICY_READ)}},
    [OPERATION_FETCH_OFFSETS] = {"fetch_offsets",
                                 "Reads a group's committed offsets.",
                                 {GROUP(MEMBER, DESCRIBE),
                                  TOPIC(MEMBER, DESCRIBE, .policy = POLICY_READ)}},
    [OPERATION_RESET_OFFSETS] = {"reset_offsets",
                                 "Moves a group's offsets, even while it has members.",
                                 {GROUP(ADMIN, READ), TOPIC(ADMIN, READ)}},
    [OPERATION_DELETE_OFFSETS] = {"delete_offsets",
                                  "Deletes a group's offsets for some topics.",
                                  {GROUP(MEMBER, DELETE),
                                   TOPIC(MEMBER, READ, .policy = POLICY_READ)}},
    [OPERATION_LIST_GROUPS] = {"list_groups",
                               "Lists groups.",
                               {GROUP(MEMBER, DESCRIBE, .or_cluster = true),
                                TOPIC(MEMBER, DESCRIBE, .policy = POLICY_READ)}},
    [OPERATION_DESCRIBE_GROUP] = {"describe_group",
                                  "Reads a group's members, assignments or lag.",
                                  {GROUP(MEMBER, DESCRIBE, .policy = POLICY_GROUP_TOPICS),
                                   TOPIC(MEMBER, DESCRIBE, .policy = POLICY_READ)}},
    [OPERATION_DELETE_GROUP] = {"delete_group",
                                "Deletes an empty group and its offsets.",
                                {GROUP(MEMBER | ADMIN, DELETE, .policy = POLICY_GROUP_TOPICS)}},
    [OPERATION_DESCRIBE_GROUP_CONFIGS] = {"describe_group_configs",
                                          "Reads a group's configs.",
                                          {GROUP(ADMIN, DESCRIBE_CONFIGS)}},
    [OPERATION_ALTER_GROUP_CONFIGS] = {"alter_group_configs",
                                       "Changes a group's configs.",
                                       {GROUP(ADMIN, ALTER_CONFIGS)}},

    [OPERATION_INIT_PRODUCER] = {"init_producer",
                                 "Obtains a producer ID without a transactional ID.",
                                 {CLUSTER(WRITE, IDEMPOTENT_WRITE, .or_any_topic = true)}},
    [OPERATION_TRANSACT] = {"transact",
                            "Initializes a transactional ID, or begins or ends a transaction.",
                            {TRANSACTIONAL_ID(TRANSACTION, WRITE)}},
    [OPERATION_PRODUCE_IN_TRANSACTION] = {"produce_in_transaction",
                                          "Adds partitions or records to a transaction.",
                                          {TRANSACTIONAL_ID(TRANSACTION, WRITE),
                                           TOPIC(WRITE, WRITE, .policy = POLICY_WRITE)}},
    [OPERATION_COMMIT_IN_TRANSACTION] = {"commit_in_transaction",
                                         "Adds a group's offsets to a transaction.",
                                         {TRANSACTIONAL_ID(TRANSACTION, WRITE), GROUP(MEMBER, READ),
                                          TOPIC(MEMBER, READ, .policy = POLICY_READ)}},
    [OPERATION_DESCRIBE_TRANSACTION] =
        {"describe_transaction",
         "Lists or describes transactional IDs, or finds their coordinator.",
         {TRANSACTIONAL_ID(TRANSACTION, DESCRIBE)}},
    [OPERATION_LIST_ALL_TRANSACTIONS] = {"list_all_transactions",
                                         "Lists the transactions of all principals.",
                                         {CLUSTER(ADMIN, NONE),
                                          TRANSACTIONAL_ID(TRANSACTION, NONE)}},
    [OPERATION_DESCRIBE_PRODUCERS] = {"describe_producers",
                                      "Lists the active producers of a topic.",
                                      {TOPIC(READ, READ, .policy = POLICY_READ)}},

    [OPERATION_CREATE_BUCKET] = {"create_bucket", "Creates a bucket.", {BUCKET(ADMIN, CREATE)}},
    [OPERATION_DELETE_BUCKET] = {"delete_bucket", "Deletes a bucket.", {BUCKET(ADMIN, DELETE)}},
    [OPERATION_LIST_BUCKETS] = {"list_buckets", "Lists buckets.", {BUCKET(READ | WRITE, DESCRIBE)}},
    [OPERATION_READ_BUCKET] = {"read_bucket", "Reads or watches keys.", {BUCKET(READ, READ)}},
    [OPERATION_WRITE_BUCKET] = {"write_bucket",
                                "Puts, deletes or purges keys.",
                                {BUCKET(WRITE, WRITE)}},
    [OPERATION_CREATE_STORE] = {"create_store", "Creates an object store.", {STORE(ADMIN, CREATE)}},
    [OPERATION_READ_STORE] = {"read_store", "Reads or lists objects.", {STORE(READ, READ)}},
    [OPERATION_WRITE_STORE] = {"write_store", "Puts or deletes objects.", {STORE(WRITE, WRITE)}},

    [OPERATION_DESCRIBE_SUBJECT] =
        {"describe_subject",
         "Reads schemas, subjects or their settings, or checks compatibility.",
         {SUBJECT(READ | WRITE, DESCRIBE, .policy = POLICY_EITHER)}},
    [OPERATION_REGISTER_SCHEMA] = {"register_schema",
                                   "Registers a schema under a subject.",
                                   {SUBJECT(WRITE, WRITE, .policy = POLICY_WRITE)}},
    [OPERATION_DELETE_SUBJECT] = {"delete_subject",
                                  "Soft-deletes a subject or a version.",
                                  {SUBJECT(WRITE, DELETE, .policy = POLICY_WRITE)}},
    [OPERATION_PURGE_SUBJECT] = {"purge_subject",
                                 "Permanently deletes a subject or a version.",
                                 {SUBJECT(ADMIN, NONE)}},
    [OPERATION_ALTER_SUBJECT_CONFIGS] = {"alter_subject_configs",
                                         "Changes a subject's compatibility level.",
                                         {SUBJECT(ADMIN, ALTER_CONFIGS)}},
    [OPERATION_SET_SUBJECT_MODE] =
        {"set_subject_mode",
         "Changes a subject's mode. IMPORT assigns schema IDs, which all subjects share.",
         {SUBJECT(ADMIN, NONE)}},

    [OPERATION_CREATE_USER_TOKENS] = {"create_user_tokens",
                                      "Creates a delegation token that acts for another user.",
                                      {USER(ADMIN, CREATE_TOKENS)}},
    [OPERATION_DESCRIBE_USER_TOKENS] = {"describe_user_tokens",
                                        "Lists the delegation tokens of another user.",
                                        {USER(ADMIN, DESCRIBE_TOKENS)}},
    [OPERATION_DESCRIBE_TOKEN] = {"describe_token",
                                  "Reads one delegation token of another user.",
                                  {TOKEN(ADMIN, DESCRIBE)}},

    [OPERATION_SHOW_OVERVIEW] = {"show_overview",
                                 "Reads the totals and the throughput of the cluster.",
                                 {CLUSTER(READ, DESCRIBE)}},
    [OPERATION_DESCRIBE_CLUSTER] =
        {"describe_cluster",
         "Reads ACLs, credentials, log directories or the state of brokers.",
         {CLUSTER(ADMIN, DESCRIBE)}},
    [OPERATION_ALTER_CLUSTER] =
        {"alter_cluster",
         "Changes ACLs, credentials, replicas or leaders, aborts transactions, or compacts or "
         "verifies logs.",
         {CLUSTER(ADMIN, ALTER)}},
    [OPERATION_DESCRIBE_CLUSTER_CONFIGS] = {"describe_cluster_configs",
                                            "Reads broker configs or quotas.",
                                            {CLUSTER(ADMIN, DESCRIBE_CONFIGS)}},
    [OPERATION_ALTER_CLUSTER_CONFIGS] =
        {"alter_cluster_configs",
         "Changes broker configs, quotas or the global compatibility level.",
         {CLUSTER(ADMIN, ALTER_CONFIGS)}},
    [OPERATION_DESCRIBE_CONNECTORS] = {"describe_connectors",
                                       "Reads the configs and the state of connectors.",
                                       {CLUSTER(ADMIN, DESCRIBE_CONFIGS)}},
    [OPERATION_ALTER_CONNECTORS] = {"alter_connectors",
                                    "Creates, changes, pauses, restarts or deletes a connector.",
                                    {CLUSTER(ADMIN, ALTER)}},
    [OPERATION_ADMINISTER] =
        {"administer",
         "Reads database diagnostics, sets the registry mode, or manages others' tokens.",
         {CLUSTER(ADMIN, NONE)}},
};

unsigned operation_permissions(enum operation operation) {
  unsigned permissions = 0;
  for (unsigned i = 0; i < RESOURCE_KINDS; i++) {
    unsigned accepted = operations[operation].on[i].permissions;
    if ((accepted & (accepted - 1)) == 0) permissions |= accepted;
  }
  return permissions;
}
