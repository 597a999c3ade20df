/* From the fields of a request to a handler's typed arguments, as the command's rows say
 * (protocol/crs2/commands.c). Pure. */
#ifndef PGCURSUS_PROTOCOL_CRS2_ARGUMENTS_H
#define PGCURSUS_PROTOCOL_CRS2_ARGUMENTS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/arena.h"
#include "base/slice.h"
#include "protocol/crs2/wire/request.h"

/* What a number is when its field was left out and no number would do in its place. */
#define ABSENT INT64_MIN

/* The greatest length of an aggregate's key or an event's id. */
#define ARGUMENTS_MAX_KEY 65535

/* One member for whatever a field can mean. A command fills those that its rows name; the others
 * are zero. A text that was left out has no data, an empty one has. */
struct arguments {
  struct slice topic, topics, pattern, group, member, key, message;
  struct slice transactional_id, producer_id, event_id, event_type, metadata;
  struct slice acks, isolation, result, principal, token, broker;
  struct slice offset_reset, partitioner, auth_policy, cleanup_policy, read_acl, write_acl;
  struct offset_list *offsets;
  int64_t partition, offset, generation, epoch, sequence, version, schema_version;
  int64_t partitions, replication_factor, min_in_sync_replicas, retention_hours, retention_bytes;
  int64_t expected_revision, registration_epoch;
  int64_t from, to, since, max_records, max_bytes, wait_ms;
  int64_t idempotent, event_sourcing, aggregate_replay, if_exists; /* booleans, or ABSENT */
  int64_t include_found, include_epoch, validate_only, ownership_only, list, internal_txn_publish;
  /* Set before fields are read: what the node's settings allow. */
  int64_t browse_max_records, browse_max_bytes;
};

/* What is looked at in a field, and how it is stored. */
enum field_rule {
  IS_THERE,        /* nothing but `missing` */
  IS_NOT_ALLOWED,  /* must not be sent at all */
  IS_ONLY_ONE,     /* no more than one of the names has a value */
  IS_NOT_INTERNAL, /* a topic that is not the broker's own */
  /* The rules above store nothing. */
  IS_BYTES,
  IS_TEXT,       /* UTF-8 without NUL */
  IS_PATTERN,    /* text of at most 256 characters */
  IS_IDENTIFIER, /* of a group, a member, a producer or a transaction */
  IS_TOPIC,      /* a name that a topic can have */
  IS_LIST,       /* texts separated by commas, stored without blanks and empty ones */
  IS_WORD,       /* one of `words`, in any letter case; stored as it stands there */
  IS_WORDS,      /* several of them, separated by commas; stored in the order of `words` */
  IS_OFFSETS,    /* protocol/crs2/offset_list.h */
  /* The rules below store an int64_t. */
  IS_BOOLEAN,
  IS_INTEGER,  /* with a sign or without */
  IS_UNSIGNED, /* digits only */
};

/* When a row is looked at. */
enum field_turn {
  AT_ONCE,                /* before the handler runs */
  AFTER_TOPIC = 1,        /* when the handler has found the topic */
  AFTER_REPLAY_TOPIC = 2, /* the same, and only if the topic has aggregate_replay */
  AFTER_GROUP = 4,        /* before the handler; refused only if the topic fits the group */
  AFTER_GROUP_ALONE = 8,  /* likewise when no topic is named, else at once */
};

/* One check of one field. Rows are looked at in their order, and the first that fails is the
 * answer, so the order of the protocol's checks is the order of the rows; a field may have several.
 *
 * Errors are written as in the protocol: `code {field, field}`. What each field of an error holds
 * follows from its name; see command_refuse(). */
struct field {
  const char *names; /* separated by blanks; the first that has a value counts */
  uint16_t place;    /* in struct arguments */
  enum field_rule rule;
  const char *invalid; /* the error for what cannot be; NULL: a number is then -1, and false, and a
                          word as if left out */
  const char *missing; /* the error when there is no value; NULL: it may be left out */
  const char *above;   /* the error for a number above the maximum, when it has one of its own */
  int64_t minimum;
  int64_t maximum;   /* of a number or a length; 0: what a bigint holds, -1: what 64 bits hold */
  uint16_t floor;    /* place of another number that this one must not be below; 0: none */
  uint16_t ceiling;  /* place of the number that is the maximum instead; 0: none */
  int64_t otherwise; /* the number when the field is left out */
  const char *words; /* separated by blanks; one of a number means `otherwise` */
  bool is_trimmed;   /* white space around it does not count */
  bool may_be_empty; /* which is then the same as left out */
  enum field_turn turn;
  unsigned permissions; /* needed instead of the command's when this is the first with a value */
};

/* The value under the first of a row's names that has one; without data when none was sent. `given`
 * counts the names that have one. */
struct slice field_find(const struct field *field, const struct request_fields *request,
                        unsigned *given);

/* The greatest number that a row allows. */
uint64_t field_maximum(const struct field *field, const struct arguments *arguments);

struct field_refusal {
  const struct field *field;
  const char *error;
  const char *reason;
  struct slice sent;
};

/* Reads the rows whose turn it is: a set of enum field_turn, or AT_ONCE for all that come before
 * the handler. `fields` ends with a row without names. False: `refusal` says why. */
bool arguments_read(const struct field *fields, unsigned turns,
                    const struct request_fields *request, struct arena *arena,
                    struct arguments *arguments, struct field_refusal *refusal)
    __attribute__((warn_unused_result));

#endif
