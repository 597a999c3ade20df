/* Protocol-independent error codes. SQL functions raise a code by name, with optional fields, and
 * each protocol maps it to its own error. */
#ifndef PGCURSUS_DB_ERROR_CODE_H
#define PGCURSUS_DB_ERROR_CODE_H

#include "base/arena.h"
#include "base/slice.h"

#define DB_ERROR_MAX_FIELDS 8

/* The SQL name is the lower-case name without the prefix. The raising function defines the
 * fields. */
enum db_error_code {
  DB_ERROR_UNKNOWN, /* a code from a later release */
  /* topics */
  DB_ERROR_TOPIC_NOT_FOUND,
  DB_ERROR_TOPIC_EXISTS,
  DB_ERROR_TOPIC_REJECTED, /* invalid name, size or change */
  DB_ERROR_TOPIC_REVISION_CONFLICT,
  DB_ERROR_TOPIC_IN_USE,
  DB_ERROR_TOPIC_ACCESS_DENIED,
  DB_ERROR_INVALID_TOPIC_POLICY,
  DB_ERROR_INVALID_MIN_IN_SYNC_REPLICAS,
  DB_ERROR_PARTITION_NOT_FOUND,
  DB_ERROR_LEADER_ELECTION_REJECTED,
  DB_ERROR_STALE_LOG, /* the topic was truncated or recreated; reload its definition */
  /* groups */
  DB_ERROR_GROUP_NOT_FOUND,
  DB_ERROR_GROUP_DIFFERS,     /* registered with different topics */
  DB_ERROR_GROUP_IN_USE,      /* it has members */
  DB_ERROR_GROUP_REBALANCING, /* a rebalance is in progress */
  DB_ERROR_GROUP_EPOCH_MISMATCH,
  DB_ERROR_HISTORY_CHANGED,
  DB_ERROR_NOT_A_QUEUE,
  DB_ERROR_POSITION_LOST,   /* a queue's start offset was deleted */
  DB_ERROR_NEEDS_FORCE,     /* the operation would destroy work, or move keys */
  DB_ERROR_EFFECTS_CHANGED, /* the operation would do more than its preview has shown */
  DB_ERROR_INVALID_RECEIPT,
  DB_ERROR_INVALID_PAGE,
  DB_ERROR_LEASE_LOST,
  DB_ERROR_INVALID_SUBSCRIPTION,
  DB_ERROR_TOPIC_NEEDED, /* the request must name the group's topic */
  DB_ERROR_TOPIC_NOT_ASSIGNED_TO_GROUP,
  DB_ERROR_INSTANCE_FENCED, /* another member has the instance ID */
  DB_ERROR_MEMBER_NOT_FOUND,
  DB_ERROR_NO_MEMBER_ID, /* members of another protocol, or no free member ID */
  DB_ERROR_WRONG_GENERATION,
  DB_ERROR_STALE_MEMBER_EPOCH,
  DB_ERROR_NOT_OWNER,
  DB_ERROR_OFFSET_REGRESSION,
  DB_ERROR_OFFSET_OUT_OF_RANGE,
  /* producers and transactions */
  DB_ERROR_PRODUCER_NOT_FOUND,
  DB_ERROR_PRODUCER_REJECTED, /* epochs or producer slots are exhausted */
  DB_ERROR_PRODUCER_FENCED,
  DB_ERROR_PRODUCER_REINITIALIZATION_REQUIRED,
  DB_ERROR_EPOCH_NOT_FOUND,
  DB_ERROR_TRANSACTION_COMMITTING, /* so no new epoch can begin */
  DB_ERROR_TRANSACTION_NOT_ABORTABLE,
  DB_ERROR_TRANSACTION_ABORTED,
  DB_ERROR_TRANSACTION_NOT_BEGUN, /* there is nothing to commit */
  DB_ERROR_TRANSACTION_TIMED_OUT, /* aborted by timeout; the producer does not know yet */
  DB_ERROR_TRANSACTION_ALREADY_COMMITTED,
  DB_ERROR_COMMIT_REJECTED, /* the reason starts with another error code */
  DB_ERROR_OFFSETS_REJECTED,
  /* stream snapshots */
  DB_ERROR_SNAPSHOT_VERSION_EXCEEDS_STREAM,
  DB_ERROR_SNAPSHOT_OUTDATED,
  /* schemas */
  DB_ERROR_SUBJECT_NOT_FOUND,
  DB_ERROR_VERSION_NOT_FOUND,
  DB_ERROR_SCHEMA_NOT_FOUND,
  DB_ERROR_REFERENCE_NOT_FOUND,
  DB_ERROR_SUBJECT_CHANGED,    /* changed since the compatibility check */
  DB_ERROR_MODE_FORBIDS,       /* not allowed in the subject's mode */
  DB_ERROR_NUMBER_TAKEN,       /* the ID or version belongs to another schema */
  DB_ERROR_VERSION_NOT_NEXT,   /* a registration names another version than the next */
  DB_ERROR_IMPORT_NEEDS_FORCE, /* IMPORT mode for a subject that has versions */
  DB_ERROR_SCHEMA_IN_USE,      /* referenced by other schemas */
  DB_ERROR_DELETED_ALREADY,
  DB_ERROR_NOT_DELETED_YET, /* a soft delete must precede a permanent one */
  /* key-value buckets */
  DB_ERROR_BUCKET_NOT_FOUND,
  DB_ERROR_BUCKET_EXISTS,
  DB_ERROR_BUCKET_REJECTED, /* invalid name or limits */
  DB_ERROR_VALUE_TOO_LONG,
  DB_ERROR_KEY_REVISION_CONFLICT,
  /* objects */
  DB_ERROR_STORE_NOT_FOUND,
  DB_ERROR_OBJECT_NOT_FOUND,
  DB_ERROR_OBJECT_REJECTED, /* invalid object or store name */
  /* connectors */
  DB_ERROR_CONNECTOR_NOT_FOUND,
  DB_ERROR_CONNECTOR_EXISTS,
  DB_ERROR_CONNECTOR_REJECTED, /* invalid name or configs, or a missing grant */
  /* users */
  DB_ERROR_USER_NOT_FOUND,
  DB_ERROR_USER_EXISTS,
  DB_ERROR_USER_REVISION_CONFLICT,
  DB_ERROR_USER_REJECTED, /* invalid name, permissions or credential */
  /* limits per principal */
  DB_ERROR_LIMIT_EXCEEDED,
  DB_ERROR_GROUP_FULL,
  DB_ERROR_COUNT
};

struct db_error {
  enum db_error_code code;
  unsigned field_count;
  struct {
    struct slice name;
    struct slice value; /* NUL-terminated; numbers are decimal */
  } fields[DB_ERROR_MAX_FIELDS];
};

enum db_error_code db_error_code_of(struct slice code_name);

/* Parses an error raised by SQL: the code's name and a JSON object of fields (or ""). Field names
 * and values are copied to `arena`. */
struct db_error db_error_parse(const char *code_name, const char *fields, struct arena *arena);

/* Returns the named field, or a slice with NULL data if it is absent. */
struct slice db_error_field(const struct db_error *error, const char *name);

/* Returns the field "reason", followed by the field "hint" if there is one, for a protocol whose
 * errors have a single text. The result is NUL-terminated, or has NULL data without a reason. */
struct slice db_error_message(const struct db_error *error, struct arena *arena);

#endif
