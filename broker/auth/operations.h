/* The operations that clients can request, and the rights that each one needs. This table is the
 * only source of those rights: every protocol's dispatch table names operations, and
 * auth/authorizer.h evaluates them. docs/reference/operations.md is generated from it.
 *
 * Permissions are those of CRS2 (docs/reference/crs2.md#authentication-and-authorization). ACL
 * operations follow "Operations and Resources on Protocols" in Kafka's documentation. */
#ifndef PGCURSUS_AUTH_OPERATIONS_H
#define PGCURSUS_AUTH_OPERATIONS_H

#include <stdbool.h>

#include "auth/acls.h"

enum operation {
  OPERATION_UNSET, /* always denied, so that a request without an operation cannot be served */
  /* Requests that concern no resource. */
  OPERATION_PUBLIC,
  OPERATION_CONNECT,
  /* Topics. */
  OPERATION_PRODUCE,
  OPERATION_FETCH,
  OPERATION_DESCRIBE_TOPIC,
  OPERATION_INSPECT_TOPIC,
  OPERATION_CREATE_TOPIC,
  OPERATION_DEFINE_TOPIC,
  OPERATION_DELETE_TOPIC,
  OPERATION_DELETE_RECORDS,
  OPERATION_ADD_PARTITIONS,
  OPERATION_DESCRIBE_TOPIC_CONFIGS,
  OPERATION_ALTER_TOPIC_CONFIGS,
  OPERATION_SET_TOPIC_POLICY,
  /* Groups. */
  OPERATION_CONSUME,
  OPERATION_FIND_GROUP_COORDINATOR,
  OPERATION_JOIN_GROUP,
  OPERATION_SUBSCRIBE,
  OPERATION_STAY_IN_GROUP,
  OPERATION_COMMIT_OFFSETS,
  OPERATION_FETCH_OFFSETS,
  OPERATION_RESET_OFFSETS,
  OPERATION_DELETE_OFFSETS,
  OPERATION_LIST_GROUPS,
  OPERATION_DESCRIBE_GROUP,
  OPERATION_DELETE_GROUP,
  OPERATION_DESCRIBE_GROUP_CONFIGS,
  OPERATION_ALTER_GROUP_CONFIGS,
  /* Transactions. */
  OPERATION_INIT_PRODUCER,
  OPERATION_TRANSACT,
  OPERATION_PRODUCE_IN_TRANSACTION,
  OPERATION_COMMIT_IN_TRANSACTION,
  OPERATION_DESCRIBE_TRANSACTION,
  OPERATION_LIST_ALL_TRANSACTIONS,
  OPERATION_DESCRIBE_PRODUCERS,
  /* Key-value buckets and object stores. */
  OPERATION_CREATE_BUCKET,
  OPERATION_DELETE_BUCKET,
  OPERATION_LIST_BUCKETS,
  OPERATION_READ_BUCKET,
  OPERATION_WRITE_BUCKET,
  OPERATION_CREATE_STORE,
  OPERATION_READ_STORE,
  OPERATION_WRITE_STORE,
  /* The schema registry. */
  OPERATION_DESCRIBE_SUBJECT,
  OPERATION_REGISTER_SCHEMA,
  OPERATION_DELETE_SUBJECT,
  OPERATION_PURGE_SUBJECT,
  OPERATION_ALTER_SUBJECT_CONFIGS,
  OPERATION_SET_SUBJECT_MODE,
  /* The delegation tokens of other users. */
  OPERATION_CREATE_USER_TOKENS,
  OPERATION_DESCRIBE_USER_TOKENS,
  OPERATION_DESCRIBE_TOKEN,
  /* The cluster. */
  OPERATION_SHOW_OVERVIEW,
  OPERATION_DESCRIBE_CLUSTER,
  OPERATION_ALTER_CLUSTER,
  OPERATION_DESCRIBE_CLUSTER_CONFIGS,
  OPERATION_ALTER_CLUSTER_CONFIGS,
  OPERATION_DESCRIBE_CONNECTORS,
  OPERATION_ALTER_CONNECTORS,
  OPERATION_ADMINISTER,
  OPERATIONS
};

enum resource {
  ON_CLUSTER,
  ON_TRANSACTIONAL_ID,
  ON_GROUP,
  ON_TOPIC,
  ON_BUCKET,
  ON_STORE,
  ON_SUBJECT,
  ON_USER,
  ON_TOKEN,
  RESOURCE_KINDS
};

/* How ACL entries name a kind of resource. Kafka has no resource types for buckets, object stores
 * and subjects, so entries name them as topics with a prefix. */
struct resource_naming {
  const char *name;
  enum acl_resource acl_resource;
  const char *prefix;
};
extern const struct resource_naming resource_namings[RESOURCE_KINDS];

/* What a topic's auth_policy must allow, if the topic has no ACL entries. */
enum policy {
  POLICY_NONE,
  POLICY_READ,
  POLICY_WRITE,
  POLICY_EITHER, /* reading with topic.read, or writing with topic.write */
  /* For a group: the user must be able to read every topic that it consumes. Its members and
   * offsets reveal those topics and control who receives their records. */
  POLICY_GROUP_TOPICS,
};

/* What an operation needs on each resource of one kind. */
struct right {
  unsigned permissions;   /* set of enum config_permission; any one suffices. 0: not concerned */
  enum acl_operation acl; /* ACL_NONE: no entry can grant it */
  enum policy policy;
  bool or_cluster;      /* the same ACL operation on the cluster also grants it */
  bool or_any_topic;    /* Write on any topic also grants it (KIP-679) */
  bool alters_existing; /* if the topic exists, Alter and AlterConfigs are needed too */
};

struct operation_rights {
  const char *name, *summary;
  struct right on[RESOURCE_KINDS];
};
extern const struct operation_rights operations[OPERATIONS];

/* The most operations that a request can perform besides its main one, depending on its content. */
#define MAX_OTHER_OPERATIONS 3

static inline bool operation_concerns(enum operation operation, enum resource resource) {
  return operations[operation].on[resource].permissions != 0;
}

/* The permissions for which the operation accepts no alternative. */
unsigned operation_permissions(enum operation operation);

#endif
