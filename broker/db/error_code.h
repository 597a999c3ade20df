/* Why a rule of the core forbids what was asked. SQL functions name a refusal by its word, with
 * fields; each protocol has a table that makes its own error of it. */
#ifndef PGCURSUS_DB_ERROR_CODE_H
#define PGCURSUS_DB_ERROR_CODE_H

#include "base/arena.h"
#include "base/slice.h"

#define DB_ERROR_MAX_FIELDS 8

/* In SQL without the prefix and in small letters. The fields are those of the function that
 * refuses. */
enum db_error_code {
  DB_ERROR_UNKNOWN, /* a word of a later release */
  /* topics */
  DB_ERROR_TOPIC_NOT_FOUND,
  DB_ERROR_TOPIC_EXISTS,
  DB_ERROR_TOPIC_REFUSED, /* its name, its size, or a change that is impossible */
  DB_ERROR_TOPIC_REVISION_CONFLICT,
  DB_ERROR_TOPIC_IN_USE,
  DB_ERROR_TOPIC_ACCESS_DENIED,
  DB_ERROR_INVALID_TOPIC_POLICY,
  DB_ERROR_INVALID_MIN_IN_SYNC_REPLICAS,
  DB_ERROR_PARTITION_NOT_FOUND,
  DB_ERROR_LEADER_ELECTION_REJECTED,
  DB_ERROR_STALE_LOG, /* the topic was emptied or created anew: look at its definition again */
  /* groups */
  DB_ERROR_GROUP_NOT_FOUND,
  DB_ERROR_GROUP_DIFFERS,     /* it is registered with other topics */
  DB_ERROR_GROUP_IN_USE,      /* it has members */
  DB_ERROR_GROUP_REBALANCING, /* its partitions are just being divided */
  DB_ERROR_GROUP_EPOCH_MISMATCH,
  DB_ERROR_INVALID_SUBSCRIPTION,
  DB_ERROR_TOPIC_NEEDED, /* the group has one topic, so that it must be named */
  DB_ERROR_TOPIC_NOT_ASSIGNED_TO_GROUP,
  DB_ERROR_MEMBER_NOT_FOUND,
  DB_ERROR_NO_MEMBER_ID, /* none is free for a new member */
  DB_ERROR_WRONG_GENERATION,
  DB_ERROR_NOT_OWNER,
  DB_ERROR_OFFSET_REGRESSION,
  DB_ERROR_OFFSET_OUT_OF_RANGE,
  /* producers and transactions */
  DB_ERROR_PRODUCER_NOT_FOUND,
  DB_ERROR_PRODUCER_REFUSED, /* no epoch or no place is left */
  DB_ERROR_PRODUCER_FENCED,
  DB_ERROR_PRODUCER_REINITIALIZATION_REQUIRED,
  DB_ERROR_EPOCH_NOT_FOUND,
  DB_ERROR_TRANSACTION_COMMITTING, /* so no session can begin */
  DB_ERROR_TRANSACTION_NOT_ABORTABLE,
  DB_ERROR_TRANSACTION_ABORTED,
  DB_ERROR_TRANSACTION_NOT_BEGUN, /* there is nothing to commit */
  DB_ERROR_TRANSACTION_TIMED_OUT, /* aborted by its deadline, which its owner has not heard of */
  DB_ERROR_TRANSACTION_ALREADY_COMMITTED,
  DB_ERROR_COMMIT_REFUSED, /* the reason begins with the word of another refusal */
  DB_ERROR_OFFSETS_REFUSED,
  DB_ERROR_INVALID_PATTERN,
  /* snapshots of streams */
  DB_ERROR_SNAPSHOT_VERSION_EXCEEDS_STREAM,
  DB_ERROR_SNAPSHOT_OUTDATED,
  /* schemas */
  DB_ERROR_SUBJECT_NOT_FOUND,
  DB_ERROR_VERSION_NOT_FOUND,
  DB_ERROR_SCHEMA_NOT_FOUND,
  DB_ERROR_REFERENCE_NOT_FOUND,
  DB_ERROR_SUBJECT_CHANGED, /* since the schema was compared */
  DB_ERROR_MODE_FORBIDS,    /* that of the subject */
  DB_ERROR_NUMBER_TAKEN,    /* by another schema */
  DB_ERROR_SCHEMA_IN_USE,   /* others refer to it */
  DB_ERROR_DELETED_ALREADY,
  DB_ERROR_NOT_DELETED_YET, /* which goes before removing for good */
  /* key-value buckets */
  DB_ERROR_BUCKET_NOT_FOUND,
  DB_ERROR_BUCKET_EXISTS,
  DB_ERROR_BUCKET_REFUSED, /* its name, or what it is to keep */
  DB_ERROR_VALUE_TOO_LONG,
  /* objects */
  DB_ERROR_STORE_NOT_FOUND,
  DB_ERROR_OBJECT_NOT_FOUND,
  DB_ERROR_OBJECT_REFUSED, /* its name, or that of its store */
  DB_ERROR_COUNT
};

struct db_error {
  enum db_error_code code;
  unsigned field_count;
  struct {
    struct slice name;
    struct slice value; /* a number in decimal digits; ends with NUL */
  } fields[DB_ERROR_MAX_FIELDS];
};

enum db_error_code db_error_code_of(struct slice word);

/* Reads what SQL says: a word, and the fields as a JSON object (or nothing). The values are copied
 * to `arena`. */
struct db_error db_error_parse(const char *word, const char *fields, struct arena *arena);

/* Without data when there is none of this name. */
struct slice db_error_field(const struct db_error *refusal, const char *name);

#endif
