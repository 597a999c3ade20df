/* Why a rule of the core forbids what was asked. SQL functions name a refusal by its word, with
 * fields; each protocol has a table that makes its own error of it. */
#ifndef PGCURSUS_DB_ERROR_CODE_H
#define PGCURSUS_DB_ERROR_CODE_H

#include "base/arena.h"
#include "base/slice.h"

#define REFUSAL_MAX_FIELDS 8

/* In SQL without the prefix and in small letters. The fields are those of the function that
 * refuses. */
enum refusal_code {
  REFUSAL_UNKNOWN, /* a word of a later release */
  /* topics */
  REFUSAL_TOPIC_NOT_FOUND,
  REFUSAL_TOPIC_EXISTS,
  REFUSAL_TOPIC_REFUSED, /* its name, its size, or a change that is impossible */
  REFUSAL_TOPIC_REVISION_CONFLICT,
  REFUSAL_TOPIC_IN_USE,
  REFUSAL_TOPIC_ACCESS_DENIED,
  REFUSAL_INVALID_TOPIC_POLICY,
  REFUSAL_INVALID_MIN_IN_SYNC_REPLICAS,
  REFUSAL_PARTITION_NOT_FOUND,
  REFUSAL_LEADER_ELECTION_REJECTED,
  REFUSAL_STALE_LOG, /* the topic was emptied or created anew: look at its definition again */
  /* groups */
  REFUSAL_GROUP_NOT_FOUND,
  REFUSAL_GROUP_DIFFERS,     /* it is registered with other topics */
  REFUSAL_GROUP_IN_USE,      /* it has members */
  REFUSAL_GROUP_REBALANCING, /* its partitions are just being divided */
  REFUSAL_GROUP_EPOCH_MISMATCH,
  REFUSAL_INVALID_SUBSCRIPTION,
  REFUSAL_TOPIC_NEEDED, /* the group has one topic, so that it must be named */
  REFUSAL_TOPIC_NOT_ASSIGNED_TO_GROUP,
  REFUSAL_MEMBER_NOT_FOUND,
  REFUSAL_NO_MEMBER_ID, /* none is free for a new member */
  REFUSAL_WRONG_GENERATION,
  REFUSAL_NOT_OWNER,
  REFUSAL_OFFSET_REGRESSION,
  REFUSAL_OFFSET_OUT_OF_RANGE,
  /* producers and transactions */
  REFUSAL_PRODUCER_NOT_FOUND,
  REFUSAL_PRODUCER_REFUSED, /* no epoch or no place is left */
  REFUSAL_PRODUCER_FENCED,
  REFUSAL_PRODUCER_REINITIALIZATION_REQUIRED,
  REFUSAL_EPOCH_NOT_FOUND,
  REFUSAL_TRANSACTION_COMMITTING, /* so no session can begin */
  REFUSAL_TRANSACTION_NOT_ABORTABLE,
  REFUSAL_TRANSACTION_ABORTED,
  REFUSAL_TRANSACTION_NOT_BEGUN, /* there is nothing to commit */
  REFUSAL_TRANSACTION_TIMED_OUT, /* aborted by its deadline, which its owner has not heard of */
  REFUSAL_TRANSACTION_ALREADY_COMMITTED,
  REFUSAL_COMMIT_REFUSED, /* the reason begins with the word of another refusal */
  REFUSAL_OFFSETS_REFUSED,
  REFUSAL_INVALID_PATTERN,
  /* snapshots of streams */
  REFUSAL_SNAPSHOT_VERSION_EXCEEDS_STREAM,
  REFUSAL_SNAPSHOT_OUTDATED,
  /* schemas */
  REFUSAL_SUBJECT_NOT_FOUND,
  REFUSAL_VERSION_NOT_FOUND,
  REFUSAL_SCHEMA_NOT_FOUND,
  REFUSAL_REFERENCE_NOT_FOUND,
  REFUSAL_SUBJECT_CHANGED, /* since the schema was compared */
  REFUSAL_MODE_FORBIDS,    /* that of the subject */
  REFUSAL_NUMBER_TAKEN,    /* by another schema */
  REFUSAL_SCHEMA_IN_USE,   /* others refer to it */
  REFUSAL_DELETED_ALREADY,
  REFUSAL_NOT_DELETED_YET, /* which goes before removing for good */
  /* key-value buckets */
  REFUSAL_BUCKET_NOT_FOUND,
  REFUSAL_BUCKET_EXISTS,
  REFUSAL_BUCKET_REFUSED, /* its name, or what it is to keep */
  REFUSAL_VALUE_TOO_LONG,
  /* objects */
  REFUSAL_STORE_NOT_FOUND,
  REFUSAL_OBJECT_NOT_FOUND,
  REFUSAL_OBJECT_REFUSED, /* its name, or that of its store */
  REFUSAL_COUNT
};

struct refusal {
  enum refusal_code code;
  unsigned field_count;
  struct {
    struct slice name;
    struct slice value; /* a number in decimal digits; ends with NUL */
  } fields[REFUSAL_MAX_FIELDS];
};

enum refusal_code refusal_code_of(struct slice word);

/* Reads what SQL says: a word, and the fields as a JSON object (or nothing). The values are copied
 * to `arena`. */
struct refusal refusal_read(const char *word, const char *fields, struct arena *arena);

/* Without data when there is none of this name. */
struct slice refusal_field(const struct refusal *refusal, const char *name);

#endif
